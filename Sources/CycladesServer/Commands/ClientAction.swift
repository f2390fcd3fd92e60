import CycladesReplication
import CycladesStore
import CycladesTransport

/// The effect of CLIENT LIST, KILL, UNBLOCK, PAUSE or UNPAUSE on each reactor of a node.
enum ClientAction {
  /// CLIENT LIST [TYPE type] [ID id ...]
  case list(ids: Set<Int64>?, ClientFilter?)
  /// CLIENT KILL ip:port, or with filters that must all match. Connections close at once, so their
  /// pending commands may or may not be executed, as after any disconnect.
  case kill(ClientFilter)
  /// CLIENT UNBLOCK id [TIMEOUT|ERROR]
  case unblock(id: Int64, BlockedPop.Ending)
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
    case "LIST" where arguments.count == 4 && arguments.equals(2, "TYPE"):
      self = .list(ids: nil, try ClientFilter(arguments))
    case "LIST": self = .list(ids: try Self.ids(arguments), nil)
    case "KILL": self = .kill(try ClientFilter(arguments))
    case "PAUSE":
      let isForWrites = arguments.count == 4 && arguments.equals(3, "WRITE")
      guard arguments.count < 4 || isForWrites || arguments.equals(3, "ALL") else {
        throw .other("ERR CLIENT PAUSE mode must be WRITE or ALL")
      }
      guard let timeout = arguments.integer(2) else {
        throw .other("ERR timeout is not an integer or out of range")
      }
      guard timeout >= 0 else { throw .other("ERR timeout is negative") }
      self = .pause(isForWrites ? .writes : .all, .milliseconds(timeout))
    case "UNPAUSE": self = .unpause
    default:
      guard let id = arguments.integer(2) else { throw .notAnInteger }
      let isError = arguments.count == 4 && arguments.equals(3, "ERROR")
      guard arguments.count < 4 || isError || arguments.equals(3, "TIMEOUT") else {
        throw .other("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
      }
      self = .unblock(id: id, isError ? .error : .timeout)
    }
  }

  private static func ids(_ arguments: borrowing Arguments) throws(CommandError) -> Set<Int64>? {
    if arguments.count == 2 { return nil }
    guard arguments.count > 3, arguments.equals(2, "ID") else { throw .syntax }
    var ids: Set<Int64> = []
    for index in 3..<arguments.count {
      guard let id = arguments.integer(index), id > 0 else {
        throw .other("ERR Invalid client ID")
      }
      ids.insert(id)
    }
    return ids
  }
}

/// The result of a `ClientAction` on one reactor.
struct ClientActionResult: Sendable {
  /// The lines for CLIENT LIST.
  var lines: [(id: UInt64, text: String)] = []
  /// The number of clients that were closed or unblocked.
  var count = 0
}

extension ClientAction {
  /// Performs the action on the caller's reactor, and adds the results of the others, which have
  /// done so already.
  func performOnAllReactors(for caller: ClientConnection) -> [ClientActionResult] {
    [perform(on: caller.node, for: caller)] + caller.node.commands.siblingReports.map(\.clients)
  }

  /// Performs the action on the clients of one reactor.
  ///
  /// - Parameter caller: the client that sent the command; `nil` if it is on another reactor.
  func perform(on node: StoreNode, for caller: ClientConnection?) -> ClientActionResult {
    var part = ClientActionResult()
    switch self {
    case .list(let ids, let filter):
      for client in node.clients.byAge
      where ids?.contains(Int64(client.id)) ?? true && filter?.matches(client) ?? true {
        part.lines.append((client.id, ClientListing(client).line))
      }
    case .kill(let filter):
      for client in node.clients.byAge
      where filter.matches(client) && !client.isKilled && (client !== caller || !filter.skipsCaller)
      {
        // The caller still gets its reply.
        if client === caller { client.end(isResponding: true) } else { client.kill() }
        part.count += 1
      }
    case .unblock(let id, let reason):
      guard id > 0, let client = node.clients.client(id: UInt64(id)) else { break }
      part.count = node.blocking.unblock(client, reason) ? 1 : 0
    case .pause(let scope, let duration): node.admission.pause(scope, for: duration)
    case .unpause: node.admission.unpause()
    }
    return part
  }
}

/// Selects the connections for CLIENT KILL or CLIENT LIST.
struct ClientFilter {
  private var id: UInt64?
  private var address: String?
  private var localAddress: String?
  private var isSubscriber: Bool?
  private(set) var user: String?
  /// Whether it selects a type of connection that does not exist here, such as replicas.
  private var matchesNone = false
  /// As in Redis, filters skip the caller unless SKIPME is NO.
  private(set) var skipsCaller = true

  init(_ arguments: borrowing Arguments) throws(CommandError) {
    if arguments.count == 3 {
      address = arguments.string(2)
      skipsCaller = false
      return
    }
    guard arguments.count.isMultiple(of: 2) else { throw .syntax }
    for index in stride(from: 2, to: arguments.count, by: 2) { try add(arguments, at: index) }
  }

  private mutating func add(
    _ arguments: borrowing Arguments, at index: Int
  ) throws(CommandError) {
    let value = arguments.string(index + 1)
    switch arguments.string(index).uppercased() {
    case "ID":
      guard let number = arguments.integer(index + 1), number > 0 else {
        throw .other("ERR client-id should be greater than 0")
      }
      id = UInt64(number)
    case "ADDR": address = value
    case "LADDR": localAddress = value
    case "USER": user = value
    case "TYPE":
      switch value.lowercased() {
      case "normal": isSubscriber = false
      case "pubsub": isSubscriber = true
      case "master", "replica", "slave": matchesNone = true
      default: throw .other("ERR Unknown client type '\(value.prefix(128))'")
      }
    case "SKIPME":
      switch value.lowercased() {
      case "yes": skipsCaller = true
      case "no": skipsCaller = false
      default: throw .syntax
      }
    default: throw .syntax
    }
  }

  func matches(_ client: ClientConnection) -> Bool {
    guard !matchesNone else { return false }
    return (id ?? client.id) == client.id && (address ?? client.address) == client.address
      && (user.map { $0 == client.node.access.userName(of: client) } ?? true)
      && (localAddress.map { $0 == ClientListing(client).localAddress } ?? true)
      && (isSubscriber.map { $0 == client.flags.contains(.subscribed) } ?? true)
  }
}
