internal import CycladesClient
internal import CycladesMapReduce
internal import CycladesTransport

/// Checks that a job can write to a prefix without replacing other data.
///
/// A writing job keeps renewing the long TTL of its marker key, `_JOB`. The remaining TTL thus
/// gives the time since its last heartbeat, by the store's own clock.
extension StoreOutput {
  /// The TTL of the job marker, in milliseconds.
  static let markerTTL = 30 * 24 * 3_600_000
  /// The milliseconds without a heartbeat after which a job is presumed dead: three heartbeat
  /// intervals.
  static let heartbeatTimeout = 15_000

  /// Throws if any key has the prefix, unless the keys were left by an unfinished job, which may be
  /// run again.
  static func checkVacancy(
    of place: StorePlace, _ link: inout ShardLink, on executor: ReactorExecutor,
    _ cancellation: JobCancellation
  ) async throws {
    let isLeft = try await awaitEnd(at: place, &link, on: executor, cancellation)
    guard try await link.ask(words("EXISTS", place.successKey)).integer == 0 else {
      throw MapReduceError(
        .output,
        "\(place) holds the output of an earlier job; choose another prefix or use --overwrite")
    }
    if !isLeft, let key = try await firstKey(at: place, &link, cancellation) {
      throw MapReduceError(
        .output,
        "\(place) is not empty: found key '\(String(decoding: key, as: UTF8.self))'; choose "
          + "another prefix, or use --overwrite to replace keys of the same name")
    }
  }

  /// Waits until the job whose marker is at the prefix has timed out. Throws if it sends a
  /// heartbeat.
  ///
  /// - Returns: Whether there is a marker of a job that had found the prefix empty.
  private static func awaitEnd(
    at place: StorePlace, _ link: inout ShardLink, on executor: ReactorExecutor,
    _ cancellation: JobCancellation
  ) async throws -> Bool {
    var before = Int.max
    // PTTL is negative if the marker is missing or has no TTL.
    while let left = try await link.ask(words("PTTL", place.jobKey)).integer,
      left > markerTTL - heartbeatTimeout
    {
      guard left <= before else {
        throw MapReduceError(
          .output, "another job is writing to \(place); wait for it or choose another prefix")
      }
      before = left
      try cancellation.check()
      try await executor.sleep(for: .milliseconds(500))
    }
    return job(in: try await link.ask(words("GET", place.jobKey)))?.wasVacant == true
  }

  /// Returns any key with the prefix, other than the job marker.
  static func firstKey(
    at place: StorePlace, _ link: inout ShardLink, _ cancellation: JobCancellation
  ) async throws -> [UInt8]? {
    let special = Array("*?[]\\".utf8)
    let pattern = place.prefix.utf8.flatMap {
      special.contains($0) ? [UInt8(ascii: "\\"), $0] : [$0]
    }
    var cursor = Array("0".utf8)
    repeat {
      try cancellation.check()
      let reply = try await link.ask(
        words("SCAN", cursor, Array("MATCH".utf8), pattern + [UInt8(ascii: "*")])
          + words("COUNT", Array("10000".utf8)))
      guard let parts = reply.array, parts.count == 2, let next = parts[0].bytes else {
        throw StoreServerError("PROTOCOL unexpected reply to SCAN: \(reply)")
      }
      let keys = parts[1].array?.compactMap(\.bytes) ?? []
      if let key = keys.first(where: { $0 != place.jobKey }) { return key }
      cursor = next
    } while cursor != Array("0".utf8)
    return nil
  }
}
