import CycladesMapReduce
import CycladesTransport
import FoundationEssentials

/// A full synchronization, as a new replica requests it: first a dump of all keys, then every
/// change since.
///
/// ```
/// -> SYNC, or PSYNC ? -1    <- +FULLRESYNC ...           for PSYNC only
///                           <- \n ...                    while the dump is being saved
///                           <- $LENGTH \r\n DUMP
///                           <- *3 ... SET k v            changes, without end
/// ```
struct FullSync {
  /// The server allows neither SYNC nor PSYNC.
  struct Refusal: Error, CustomStringConvertible {
    let description: String
  }

  private let server: RedisServer
  private let length: Int
  /// After PSYNC, the server drops a replica that sends no acknowledgements.
  private let needsAcknowledgements: Bool

  /// Returns when the server begins to send its dump.
  static func begin(
    with endpoint: RedisEndpoint, following: Bool, waiting: () -> Void
  ) async throws -> FullSync {
    var refusals: [String] = []
    for request in [["SYNC"], ["PSYNC", "?", "-1"]] {
      let (server, isPSYNC) = (try await RedisServer(endpoint), request[0] == "PSYNC")
      if isPSYNC, following, case .failure(let error) = try await server.ask(["REPLCONF"]) {
        refusals.append("REPLCONF (\(error))")
        continue
      }
      try await server.send([request.map { Array($0.utf8) }])
      var line: String?
      repeat {
        waiting()
        line = try await server.line()
      } while line == "" || line?.hasPrefix("+FULLRESYNC") == true
      if let line, line.hasPrefix("$"), let length = Int(line.dropFirst()) {
        return FullSync(server: server, length: length, needsAcknowledgements: isPSYNC)
      }
      let cause = line.map { String($0.drop { $0 == "-" }) } ?? "it closed the connection"
      // Such a server has no complete data to scan either.
      if ["LOADING", "NOMASTERLINK", "MASTERDOWN", "BUSY"].contains(where: { cause.hasPrefix($0) })
      {
        throw CommandFailure("cannot copy \(endpoint.name) now: \(cause). Try again later")
      }
      refusals.append("\(request[0]) (\(cause.trimmed))")
    }
    throw Refusal(description: "\(endpoint.name) refused \(refusals.joined(separator: " and "))")
  }

  /// Copies the dump into a file, and returns the first bytes of the changes that follow it.
  func receiveDump(into file: TemporaryFile, progress: (Double) -> Void) async throws -> [UInt8] {
    var left = length
    while left > 0 {
      guard let bytes = try await server.bytes(within: RedisServer.timeout) else {
        throw CommandFailure(
          "\(server.name) closed the connection with \(left.grouped) bytes of its dump left. See its log"
        )
      }
      try file.append(bytes.prefix(left))
      if bytes.count > left { return Array(bytes[left...]) }
      left -= bytes.count
      progress(1 - Double(left) / Double(length))
    }
    return []
  }

  /// Passes on the changes as they arrive, until the connection fails or the task is cancelled.
  func receiveChanges(_ receive: ([UInt8]) throws -> Void) async throws -> Never {
    var (heardAt, acknowledgedAt) = (ContinuousClock.now, ContinuousClock.now)
    while true {
      if needsAcknowledgements, acknowledgedAt.duration(to: .now) > .milliseconds(500) {
        // Offset 0, so that WAIT never counts this connection as a replica that has a write.
        try await server.send([["REPLCONF", "ACK", "0"].map { Array($0.utf8) }])
        acknowledgedAt = .now
      }
      do {
        guard let bytes = try await server.bytes(within: .milliseconds(250)) else {
          throw CommandFailure(
            "\(server.name) closed the replication connection. If its log mentions "
              + "client-output-buffer-limit, raise that limit for replicas")
        }
        heardAt = .now
        try receive(bytes)
      } catch let error as TransportError where error.code == .timedOut {
        guard heardAt.duration(to: .now) < RedisServer.timeout else {
          throw CommandFailure(
            "replication from \(server.name) timed out: nothing received for "
              + "\(RedisServer.timeout)")
        }
      }
    }
  }
}
