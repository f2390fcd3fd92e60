import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// The effect of CLIENT LIST, KILL, UNBLOCK, PAUSE or UNPAUSE on each reactor.
enum ClientAction {
  /// CLIENT LIST [filter ...]
  case list(ClientFilter)
  /// CLIENT KILL ip:port, or with filters that must all match. Connections close at once, so their
  /// pending commands may or may not be executed, as after any disconnect.
  case kill(ClientFilter)
  /// CLIENT UNBLOCK id [TIMEOUT|ERROR]
  case unblock(id: UInt64, BlockedPop.Ending)
  /// CLIENT PAUSE milliseconds [WRITE|ALL]
  case pause(Admission.Scope, Duration)
  /// CLIENT UNPAUSE
  case unpause

  /// Parses the command. The other reactors perform the action before the client's own does.
  init(_ arguments: borrowing Arguments) throws(CommandError) {
    let name = arguments.string(1).uppercased()
    let counts =
      switch name {
      case "UNPAUSE": 2...2
      case "PAUSE", "UNBLOCK": 3...4
      case "KILL": 3...Int.max
      default: 2...Int.max
      }
    guard counts.contains(arguments.count) else { throw .badSubcommand }
    switch name {
    case "LIST": self = .list(try ClientFilter(arguments))
    case "KILL": self = .kill(try ClientFilter(arguments))
    case "PAUSE":
      let isForWrites = arguments.count == 4 && arguments.equals(3, "WRITE")
      guard arguments.count < 4 || isForWrites || arguments.equals(3, "ALL") else {
        throw .other("ERR CLIENT PAUSE mode must be WRITE or ALL")
      }
      self = .pause(isForWrites ? .writes : .all, try ServerCommands.timeout(arguments, at: 2))
    case "UNPAUSE": self = .unpause
    default:
      guard let id = arguments.integer(2) else { throw .notAnInteger }
      let isError = arguments.count == 4 && arguments.equals(3, "ERROR")
      guard arguments.count < 4 || isError || arguments.equals(3, "TIMEOUT") else {
        throw .other("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
      }
      self = .unblock(id: UInt64(clamping: id), isError ? .error : .timeout)
    }
  }
}

extension ClientAction: FanOutCommand {
  private static let subcommands = ["LIST", "KILL", "UNBLOCK", "PAUSE", "UNPAUSE"]

  init?(request: borrowing Arguments) {
    guard request.count > 1, Self.subcommands.contains(request.string(1).uppercased()),
      let action = try? ClientAction(request)
    else { return nil }
    self = action
  }

  func concerns(_ peer: NodeID) -> Bool {
    switch self {
    case .list(let filter), .kill(let filter):
      filter.ids?.contains { ClientID.isAssigned($0, by: peer) } ?? true
    case .unblock(let id, _): ClientID.isAssigned(id, by: peer)
    case .pause, .unpause: true
    }
  }

  func perform(on node: StoreNode) -> [[UInt8]] { perform(on: node, for: nil, isSentinel: false) }

  func performForSentinel(on node: StoreNode) -> [[UInt8]] {
    perform(on: node, for: nil, isSentinel: true)
  }

  /// Performs the action on the caller's reactor, and adds the records of the others, which have
  /// done so already.
  func complete(for caller: ClientConnection) throws(CommandError) -> [[UInt8]] {
    switch self {
    case .list(let filter), .kill(let filter):
      if let user = filter.user, caller.node.access.allUsers[user] == nil {
        throw .other("ERR No such user '\(user.prefix(128))'")
      }
    case .unblock, .pause, .unpause: break
    }
    return perform(on: caller.node, for: caller, isSentinel: caller.port == .sentinel)
      + caller.node.commands.answers.flatMap(\.records)
  }

  /// Performs the action on the clients of one reactor, and returns a record for each client that
  /// it affects: the line for CLIENT LIST, and otherwise an empty one.
  ///
  /// - Parameters:
  ///   - caller: the client that sent the command; `nil` if it is on another reactor.
  ///   - isSentinel: whether it came on the sentinel port. To clients that is another server, whose
  ///     connections are apart from those of the other ports.
  private func perform(
    on node: StoreNode, for caller: ClientConnection?, isSentinel: Bool
  ) -> [[UInt8]] {
    func select(_ clients: [ClientConnection], _ filter: ClientFilter) -> [ClientConnection] {
      clients.filter { ($0.port == .sentinel) == isSentinel && filter.matches($0, caller: caller) }
    }
    switch self {
    case .list(let filter):
      return select(node.clients.all, filter).map { Array(ClientListing($0).line.utf8) }
    case .kill(let filter):
      return select(node.clients.byAge, filter).map { client in
        // The caller still gets its reply.
        if client === caller { client.end(isResponding: true) } else { client.kill() }
        return []
      }
    case .unblock(let id, let reason):
      if let client = node.clients.client(id: id), node.blocking.unblock(client, reason) {
        return [[]]
      }
    case .pause(let scope, let duration): node.admission.pause(scope, for: duration)
    case .unpause: node.admission.unpause()
    }
    return []
  }
}
