import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Carries invalidations to a client of another node, for CLIENT TRACKING REDIRECT.
///
/// A lost invalidation would leave a value cached for ever. So each batch is acknowledged before
/// the next leaves, and one that is not is repeated as an invalidation of all keys.
///
/// The question is `| client ID u64 | length u32 | key | ... |`, without keys for all keys. The
/// client's reactor answers with one byte: whether the client exists.
final class RemoteInvalidations {
  /// Stored key names; `nil` means all.
  typealias Keys = [[UInt8]]?

  /// Reports that a target is gone or unreachable, and returns whether anybody still redirects to
  /// it.
  typealias Failure = () -> Bool

  private let clients: Clients
  private let queries: ClusterQueries
  /// For each target with a batch in flight, the keys of the next batch.
  private var backlogs: [UInt64: Keys] = [:]

  private static let backlogKeysMax = 10_000
  private static let retryDelay = Duration.milliseconds(200)

  init(_ clients: Clients, queries: ClusterQueries) {
    self.clients = clients
    self.queries = queries
  }

  /// Sets how an invalidation is pushed to a client of this reactor; false if there is none.
  func onArrival(_ push: @escaping (Keys, _ id: UInt64) -> Bool) {
    queries.respond(to: .invalidation) { [clients] question in
      let bytes = question.rawSpan
      guard let id = bytes.littleEndianInteger(at: 0, as: UInt64.self),
        clients.reactor(ofClient: id) == nil
      else { return [] }
      var keys: [[UInt8]] = []
      _ = SizedItems.forEach(bytes.extracting(8..<bytes.byteCount)) {
        keys.append([UInt8](copying: $0))
      }
      return [[push(keys.isEmpty ? nil : keys, id) ? 1 : 0]]
    }
  }

  func send(_ keys: Keys, toClient id: UInt64, onFailure: @escaping Failure) {
    guard var backlog = backlogs.removeValue(forKey: id) else {
      return transmit(keys, to: id, onFailure)
    }
    if let keys, (backlog?.count ?? 0) + keys.count <= Self.backlogKeysMax {
      backlog?.append(contentsOf: keys)
    } else {
      backlog = nil
    }
    backlogs.updateValue(backlog, forKey: id)
  }

  private func transmit(_ keys: Keys, to id: UInt64, _ onFailure: @escaping Failure) {
    backlogs.updateValue([], forKey: id)
    var question = Reply()
    question.append(littleEndian: id)
    for key in keys ?? [] {
      question.append(littleEndian: UInt32(key.count))
      question.append(contentsOf: key)
    }
    let peers = queries.peers.filter { ClientID.isAssigned(id, by: $0) }
    queries.ask(peers, .invalidation, question.bytes) { [self] answers in
      let verdict = answers.flatMap(\.records).first
      if verdict == [1] {
        guard let next = backlogs.removeValue(forKey: id), next?.isEmpty != true else { return }
        transmit(next, to: id, onFailure)
      } else if onFailure(), verdict == nil {
        clients.cluster.reactor.schedule(after: Self.retryDelay) { [weak self] in
          self?.transmit(nil, to: id, onFailure)
        }
      } else {
        backlogs.removeValue(forKey: id)
      }
    }
  }
}
