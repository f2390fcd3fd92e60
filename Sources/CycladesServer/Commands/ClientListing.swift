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
      "cmd=\(client.lastCommand?.fullName(client.lastSubcommand) ?? "NULL")",
      "user=\(node.access.userName(of: client))",
      "redir=\(ServerCommands.redirection(of: client))", "lib-name=\(session.libraryName)",
      "lib-ver=\(session.libraryVersion)", "resp=\(session.version.rawValue)",
    ]
    return fields.joined(separator: " ")
  }

  private func subscriptions(_ kind: Subscriptions.Kind) -> Int {
    node.pubSub.subscriptionCount(kind, of: client)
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
    return letters.isEmpty ? "N" : letters
  }
}
