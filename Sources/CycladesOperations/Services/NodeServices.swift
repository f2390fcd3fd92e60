package import CycladesReplication
import Synchronization

/// The first byte of a client's query that the node itself answers, and not a group's leader.
///
/// These values are on the wire, beside those of `GroupQuery`. A reply is a 0 followed by the answer,
/// or a 1 followed by the reason for a refusal, which is also how release 0.3.0 refuses them.
package enum NodeService: UInt8, Sendable {
  case status = 16
  case backup = 17
  case actors = 18
  case archive = 19
}

/// What an app's node serves on its peer port, besides commands and queries.
package final class NodeServices: Sendable {
  /// Starts on a reactor's thread, so it must move long work elsewhere.
  package typealias Handler = @Sendable ([UInt8]) async throws(ReplicationError) -> [UInt8]

  private let handlers = Mutex<[NodeService: Handler]>([:])

  package init() {}

  package func register(_ service: NodeService, _ handler: @escaping Handler) {
    handlers.withLock { $0[service] = handler }
  }

  /// Releases the handlers of a node that has stopped, which they may retain.
  package func removeAll() { _ = handlers.withLock { exchange(&$0, with: [:]) } }

  /// The reply to a query, or `nil` if it is for a group.
  package func reply(to query: [UInt8]) async throws(ReplicationError) -> [UInt8]? {
    guard let service = query.first.flatMap(NodeService.init) else { return nil }
    guard let handler = handlers.withLock({ $0[service] }) else {
      throw ReplicationError(.notDone, "this node does not serve \(service) (not done)")
    }
    return try await [0] + handler(Array(query.dropFirst()))
  }
}

extension ClientLink {
  /// Asks the connected node. If that fails, the request is sent again to the next one.
  package func ask(_ service: NodeService, _ request: [UInt8]) async throws(ReplicationError)
    -> [UInt8]
  {
    let reply = try await call(.leaderRead, [service.rawValue] + request, group: 0)
    guard reply.first == 0 else {
      throw ReplicationError(
        .incompatibleVersion, "the node is too old to serve \(service); upgrade it (not done)")
    }
    return Array(reply.dropFirst())
  }
}
