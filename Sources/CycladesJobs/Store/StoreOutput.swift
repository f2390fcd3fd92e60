internal import CycladesClient
internal import CycladesMapReduce
internal import CycladesStatus
internal import CycladesStore
internal import CycladesSupport
internal import CycladesTransport
internal import FoundationEssentials

/// The driver's side of a job's output to a store: it opens and closes the sessions through which
/// workers write.
///
/// A prefix cannot be locked like a folder. Instead, a new job fences an unfinished predecessor by
/// ending its sessions, so that none of its writes can arrive late. If the predecessor is still
/// running, which requires `overwrites`, it fails at the end instead of reporting success.
struct StoreOutput {
  let writing: StoreWriting
  private let place: StorePlace
  private let executor: ReactorExecutor

  /// The interval at which the job marker and the sessions are renewed.
  private static let heartbeat = Duration.seconds(5)

  /// Claims a prefix for a job. Throws if it has keys, unless `overwrites` is set.
  static func begin(
    at place: StorePlace, overwrites: Bool, on executor: ReactorExecutor,
    cancellation: JobCancellation = JobCancellation()
  ) async throws -> StoreOutput {
    do {
      let report = try await StatusReport.fetch(fromAnyOf: place.servers)
      let nodes = report.addresses(asked: place.servers)
      var link = ShardLink(
        toShardOf: 0, through: nodes, on: executor, cancellation: cancellation)
      if !overwrites { try await checkVacancy(of: place, &link, on: executor, cancellation) }
      var shards: [StoreWriting.Shard] = []
      let all = StoreWriting.Shard(firstSlot: 0, lastSlot: KeySlot.count - 1, session: 0)
      for known in all.parts(in: report) {
        try await link.divide(known) { link, shard in
          shards.append(try await link.beginSession(in: shard))
        }
      }
      let writing = StoreWriting(
        servers: place.servers, prefix: place.prefix, nodes: nodes, shards: shards,
        wasVacant: !overwrites)
      let output = StoreOutput(writing: writing, place: place, executor: executor)
      try await output.takeOver()
      return output
    } catch let error as MapReduceError {
      throw error
    } catch {
      throw failed(place, error)
    }
  }

  private static func failed(_ place: StorePlace, _ error: any Error) -> MapReduceError {
    MapReduceError(.output, "cannot write to \(place)", cause: error)
  }

  static func words(_ name: String, _ rest: [UInt8]...) -> [[UInt8]] {
    [Array(name.utf8)] + rest
  }

  /// The encoded `StoreWriting`, which is sent to the workers and stored in the job marker.
  var description: [UInt8] {
    get throws { Array(try JSON.encode(writing).utf8) }
  }

  /// Sets the job marker, and fences the job that held it.
  private func takeOver() async throws {
    // No cancellation here: stopping midway would leave a marker that nobody removes.
    var link = ShardLink(toShardOf: 0, through: writing.nodes, on: executor)
    let key = place.jobKey
    let marker = StoreOutput.words(
      "SET", key, try description, Array("PX".utf8), Array("\(StoreOutput.markerTTL)".utf8))
    let shard = writing.shard(of: key)
    let replies = try await link.once(
      StoreWriting.Number.begin, in: shard, [marker + [Array("GET".utf8)]])
    guard let other = StoreOutput.job(in: replies?.first) else { return }
    try await StoreOutput.end(other, &link)
    // Set the marker again, because ending the other job removed it.
    _ = try await link.once(StoreWriting.Number.marked, in: shard, [marker])
  }

  /// Decodes a job marker.
  static func job(in marker: StoreReply?) -> StoreWriting? {
    marker?.bytes.flatMap { try? JSONDecoder().decode(StoreWriting.self, from: Data($0)) }
  }

  /// Ends all sessions of a job, so that its later writes are rejected. The marker is deleted, or
  /// left to tell the next job whose keys these are.
  private static func end(
    _ writing: StoreWriting, _ link: inout ShardLink, leavingMarker: Bool = false
  ) async throws {
    let key = writing.place.jobKey
    let last =
      leavingMarker
      ? words("PEXPIRE", key, Array("\(markerTTL - heartbeatTimeout)".utf8)) : words("DEL", key)
    for shard in writing.shards {
      try await link.spend(StoreWriting.Number.end, in: shard, for: key, last)
    }
  }

  /// Renews the job marker and the sessions until the task is cancelled.
  func keepAlive() async {
    var link = ShardLink(toShardOf: 0, through: writing.nodes, on: executor)
    let renewal = StoreOutput.words(
      "PEXPIRE", place.jobKey, Array("\(StoreOutput.markerTTL)".utf8))
    while (try? await executor.sleep(for: StoreOutput.heartbeat)) != nil {
      let marker = try? await link.ask(StoreOutput.words("GET", place.jobKey))
      if StoreOutput.job(in: marker) == writing { _ = try? await link.ask(renewal) }
      for shard in writing.shards {
        try? await link.spend(StoreWriting.Number.heartbeat, in: shard)
      }
    }
  }

  /// Sets the success marker. Throws if another job has taken over the prefix.
  func complete(job: String) async throws {
    do {
      var link = ShardLink(toShardOf: 0, through: writing.nodes, on: executor)
      let key = place.successKey
      let done = try await link.once(
        StoreWriting.Number.success, in: writing.shard(of: key),
        [StoreOutput.words("SET", key, Array(job.utf8))])
      guard done != nil else {
        throw MapReduceError(
          .output,
          "another job has taken over \(place), so this job's output is not marked complete")
      }
      _ = try await link.once(
        StoreWriting.Number.cleared, in: writing.shard(of: place.jobKey),
        [StoreOutput.words("DEL", place.jobKey)])
    } catch let error as MapReduceError {
      throw error
    } catch {
      throw StoreOutput.failed(place, error)
    }
  }

  /// Ends a failed job's sessions. If the store is unreachable, the next job at this prefix does
  /// so.
  ///
  /// - Returns: Whether the job left keys under a prefix that was empty before.
  @discardableResult func abandon() async -> Bool {
    var link = ShardLink(toShardOf: 0, through: writing.nodes, on: executor)
    let wasVacant = writing.wasVacant == true
    try? await StoreOutput.end(writing, &link, leavingMarker: wasVacant)
    return wasVacant ? (try? await removeMarker(&link)) ?? false : false
  }

  /// Removes the marker if the job left nothing else. Returns whether it left other keys.
  private func removeMarker(_ link: inout ShardLink) async throws -> Bool {
    let isEmpty = try await StoreOutput.firstKey(at: place, &link, JobCancellation()) == nil
    guard
      StoreOutput.job(in: try await link.ask(StoreOutput.words("GET", place.jobKey))) == writing
    else { return false }
    if isEmpty { _ = try await link.ask(StoreOutput.words("DEL", place.jobKey)) }
    return !isEmpty
  }
}

extension StatusReport {
  /// Fetches the report from the first server that answers.
  static func fetch(fromAnyOf servers: [String]) async throws -> StatusReport {
    var failure: (any Error)?
    for server in servers {
      do { return try await fetch(from: try SocketAddress(parsing: server)) } catch {
        failure = error
      }
    }
    throw failure
      ?? MapReduceError(.usage, "no server address given; expected redis://HOST:PORT/PREFIX")
  }

  /// Returns the client addresses of all nodes, or `servers` for a single-node cluster; see
  /// `leader`.
  func addresses(asked servers: [String]) -> [String] {
    nodes.count == 1 ? servers : nodes.compactMap(\.plainAddress)
  }
}
