import CycladesPaxos
import CycladesTransport

/// The frames between a client and a node's peer port.
///
/// A client's hello has 0 as its sender, and the node's has the number of groups in `count`. A
/// `request` or `query` has an ID in `slot` and the client's wall clock in `time`. Its `reply` has the
/// same ID, and a `Status` in `flags`.
enum ClientFrames {
  enum Status: UInt16 { case done, notDone, unknown }

  static func header(_ kind: WireHeader.Kind, cluster: UInt64, group: UInt32 = 0, _ body: [UInt8])
    -> WireHeader
  {
    WireHeader(kind: kind, cluster: cluster, group: group, sender: 0, bodyByteCount: body.count)
  }
}

/// Serves the clients that connect to a host's peer port.
package final class ClientGateway {
  /// A command or query of a client.
  package struct Request: Sendable {
    package let isWrite: Bool
    package let group: UInt32
    package let bytes: [UInt8]
    /// By the client's wall clock and by this node's, in milliseconds.
    package let madeAt, receivedAt: UInt64
  }

  package typealias Handler = @Sendable (Request) async -> Result<[UInt8], ReplicationError>

  private let reactor: Reactor
  private let cluster: UInt64
  private let groupCount: Int
  private let handler: Handler
  /// The number of unanswered requests of each connection.
  private var connections: [ConnectionID: Int] = [:]

  /// Clients of every release rely on it, so it may only grow.
  static let pendingMax = 16_384
  private static let unsentBytesMax = 256 << 20

  init(_ reactor: Reactor, cluster: UInt64, groupCount: Int, handler: @escaping Handler) {
    self.reactor = reactor
    self.cluster = cluster
    self.groupCount = groupCount
    self.handler = handler
  }

  func has(_ connection: ConnectionID) -> Bool { connections[connection] != nil }
  func closed(_ connection: ConnectionID) { connections[connection] = nil }

  /// Takes over a connection if its first frame is a client's hello.
  func accept(_ connection: ConnectionID, _ frame: Bytes) -> Bool {
    guard let hello = try? WireHeader(verifying: frame.span, cluster: cluster),
      hello.kind == .hello, hello.sender == 0
    else { return false }
    connections[connection] = 0
    var header = ClientFrames.header(.hello, cluster: cluster, [])
    header.count = UInt32(groupCount)
    reactor.send(connection, &header, RawSpan())
    return true
  }

  func received(_ connection: ConnectionID, _ frame: Bytes) {
    guard let header = try? WireHeader(verifying: frame.span, cluster: cluster),
      header.kind == .request || header.kind == .query, header.group < groupCount,
      reactor.queuedBytes(connection) <= Self.unsentBytesMax
    else { return reactor.close(connection, flush: false, reason: .protocolViolation) }
    connections[connection]! += 1
    let id = header.slot
    guard connections[connection]! <= Self.pendingMax else {
      let error = ReplicationError(.notDone, "this client has too many pending calls; retry later")
      return reply(.failure(error), to: id, connection)
    }
    let request = Request(
      isWrite: header.kind == .request, group: header.group,
      bytes: [UInt8](copying: frame.span.extracting(droppingFirst: WireHeader.byteCount)),
      madeAt: header.time, receivedAt: reactor.wallClockMilliseconds)
    let done = Receiver<Result<[UInt8], ReplicationError>> { [weak self] in
      self?.reply($0, to: id, connection)
    }
    Task(executorPreference: reactor.executor) { [handler, mailbox = reactor.mailbox] in
      let result = await handler(request)
      mailbox.post { _ in done.take()?(result) }
    }
  }

  private func reply(
    _ result: Result<[UInt8], ReplicationError>, to id: UInt64, _ connection: ConnectionID
  ) {
    guard has(connection) else { return }
    connections[connection]! -= 1
    let (status, body): (ClientFrames.Status, [UInt8]) =
      switch result {
      case .success(let reply): (.done, reply)
      case .failure(let error):
        (error.code == .notDone ? .notDone : .unknown, Array(error.message.utf8))
      }
    var header = ClientFrames.header(.reply, cluster: cluster, body)
    (header.slot, header.flags) = (id, status.rawValue)
    reactor.send(connection, &header, body.rawSpan)
  }
}
