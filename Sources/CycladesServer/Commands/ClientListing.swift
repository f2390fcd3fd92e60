import CycladesReplication
import CycladesStore
import CycladesTransport

/// A connection as CLIENT LIST and CLIENT INFO show it.
struct ClientListing {
  private let client: ClientConnection
  private let node: StoreNode

  init(_ client: ClientConnection) {
    self.client = client
    node = client.node
  }

  /// The address that the client connected to.
  var localAddress: String {
    node.cluster.directory.address(of: node.cluster.id, for: client.port)?.description ?? ""
  }

  var line: String {
    let (now, session) = (client.reactor.now, client.session)
    let transaction = node.transactions.counts(of: client)
    let fields: [String] = [
      "id=\(client.id)", "addr=\(client.address)", "laddr=\(localAddress)", "name=\(session.name)",
      "age=\(client.connectedAt.seconds(until: now))",
      "idle=\(client.lastRequestAt.seconds(until: now))", "flags=\(flags)",
      "db=\(session.database)", "sub=\(subscriptions(.channel))", "psub=\(subscriptions(.pattern))",
      "ssub=\(subscriptions(.shardChannel))",
      "multi=\(client.flags.contains(.multi) ? transaction.queued : -1)",
      "watch=\(transaction.watched)", "owed=\(client.pendingCount)",
      "omem=\(client.reactor.queuedBytes(client.connection))",
      "cmd=\(client.lastCommand?.fullName(client.lastSubcommand) ?? "NULL")",
      "user=\(node.access.userName(of: client))",
      "redir=\(ServerCommands.redirection(of: client))", "lib-name=\(session.libraryName)",
      "lib-ver=\(session.libraryVersion)", "resp=\(session.version.rawValue)",
    ]
    return fields.joined(separator: " ")
  }

  /// Orders the lines of several reactors by their IDs.
  static func sorted(_ lines: [[UInt8]]) -> [String] {
    lines.map { line in
      let id = line.dropFirst("id=".utf8.count).prefix { $0 != UInt8(ascii: " ") }
      return (id: UInt64(String(decoding: id, as: UTF8.self)) ?? 0, line: line)
    }
    .sorted { $0.id < $1.id }.map { String(decoding: $0.line, as: UTF8.self) }
  }

  private func subscriptions(_ kind: Subscriptions.Kind) -> Int {
    client.pubSub.subscriptionCount(kind, of: client)
  }

  /// Redis' letters for the connection's state.
  private var flags: String {
    var letters = ""
    if client.isBlocked || client.isHeldBack { letters += "b" }
    if client.flags.contains(.subscribed) { letters += subscriptions(.monitor) > 0 ? "O" : "P" }
    if client.session.isReadOnly { letters += "r" }
    if client.flags.contains(.multi) { letters += "x" }
    if let tracking = node.tracking.options(of: client) {
      letters += "t" + (tracking.isBroken ? "R" : "") + (tracking.prefixes != nil ? "B" : "")
    }
    if client.session.isNoEvict { letters += "e" }
    if client.session.isNoTouch { letters += "T" }
    return letters.isEmpty ? "N" : letters
  }
}
