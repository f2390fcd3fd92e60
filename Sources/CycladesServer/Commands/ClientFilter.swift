import CycladesReplication
import CycladesStore
import CycladesTransport

/// Selects the connections for CLIENT KILL or CLIENT LIST: those that match all filters.
struct ClientFilter {
  /// The IDs that are named, if any.
  private(set) var ids: Set<UInt64>?
  private(set) var user: String?
  /// CLIENT KILL skips its caller unless SKIPME is NO, and CLIENT LIST only if it is YES.
  private var skipsCaller: Bool
  private var address: String?
  private var localAddress: String?
  private var type: String?
  /// MAXAGE, in seconds: clients that are younger are spared.
  private var age = 0

  init(_ arguments: borrowing Arguments) throws(CommandError) {
    let isKill = arguments.equals(1, "KILL")
    skipsCaller = isKill && arguments.count > 3
    if isKill, arguments.count == 3 {
      address = arguments.string(2)
      return
    }
    var index = 2
    while index < arguments.count {
      guard index + 1 < arguments.count else { throw .syntax }
      if arguments.equals(index, "ID") {
        index = try addIDs(arguments, from: index + 1)
      } else {
        try add(arguments, at: index)
        index += 2
      }
    }
  }

  /// Reads IDs up to the next filter, and returns its position.
  private mutating func addIDs(
    _ arguments: borrowing Arguments, from start: Int
  ) throws(CommandError) -> Int {
    let invalid = CommandError.other(
      arguments.equals(1, "KILL")
        ? "ERR client-id should be greater than 0" : "ERR Invalid client ID")
    var (index, named) = (start, Set<UInt64>())
    while index < arguments.count, let id = arguments.integer(index) {
      guard id > 0 else { throw invalid }
      named.insert(UInt64(id))
      index += 1
    }
    guard index > start else { throw invalid }
    ids = named.union(ids ?? [])
    return index
  }

  private mutating func add(
    _ arguments: borrowing Arguments, at index: Int
  ) throws(CommandError) {
    let value = arguments.string(index + 1)
    switch arguments.string(index).uppercased() {
    case "ADDR": address = value
    case "LADDR": localAddress = value
    case "USER": user = value
    case "MAXAGE":
      guard let seconds = arguments.integer(index + 1) else {
        throw .other("ERR maxage is not an integer or out of range")
      }
      guard seconds > 0 else { throw .other("ERR maxage should be greater than 0") }
      age = Int(seconds)
    case "TYPE":
      // No client has one of the types of replication links.
      let types = ["normal", "pubsub", "master", "primary", "replica", "slave"]
      guard types.contains(value.lowercased()) else {
        throw .other("ERR Unknown client type '\(value.prefix(128))'")
      }
      type = value.lowercased()
    case "SKIPME":
      switch value.lowercased() {
      case "yes": skipsCaller = true
      case "no": skipsCaller = false
      default: throw .syntax
      }
    default: throw .syntax
    }
  }

  func matches(_ client: ClientConnection, caller: ClientConnection?) -> Bool {
    guard !client.isKilled, client !== caller || !skipsCaller, ids?.contains(client.id) ?? true,
      client.connectedAt.seconds(until: client.reactor.now) >= age
    else { return false }
    if let address, address != client.address { return false }
    if let user, user != client.node.access.userName(of: client) { return false }
    if let localAddress, localAddress != ClientListing(client).localAddress { return false }
    return type == nil || type == (client.flags.contains(.subscribed) ? "pubsub" : "normal")
  }
}
