import CycladesPaxos
import CycladesReplication
import CycladesStore

extension ServerCommands {
  /// CLIENT TRACKING (ON | OFF) and its options.
  static func track(_ client: ClientConnection, _ arguments: borrowing Arguments)
    throws(CommandError)
  {
    if arguments.equals(2, "OFF") { return client.node.tracking.disable(for: client) }
    guard arguments.equals(2, "ON") else { throw .syntax }
    let options = try TrackingOptions(arguments, before: client.node.tracking.options(of: client))
    if let id = options.redirection, client.node.clients.client(id: id) == nil,
      client.node.commands.answers.allSatisfy(\.records.isEmpty)
    {
      throw .other("ERR The client ID you want redirect to does not exist")
    }
    client.node.tracking.enable(options, for: client)
  }

  /// CLIENT CACHING (YES | NO)
  static func cache(_ client: ClientConnection, _ arguments: borrowing Arguments)
    throws(CommandError)
  {
    guard let choice = client.node.tracking.options(of: client)?.choice else {
      throw .other(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT "
          + "mode enabled")
    }
    if arguments.equals(2, "YES") {
      guard choice == .optIn else {
        throw .other("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
      }
    } else if arguments.equals(2, "NO") {
      guard choice == .optOut else {
        throw .other("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
      }
    } else {
      throw .syntax
    }
    client.node.tracking.setCaching(choice == .optIn, for: client)
  }

  /// CLIENT TRACKINGINFO
  static func appendTracking(of client: ClientConnection, _ reply: inout Reply) {
    let (tracking, version) = (client.node.tracking.options(of: client), client.session.version)
    let flags = tracking?.flags ?? ["off"]
    reply.appendMap(3, version)
    reply.appendBulk("flags")
    reply.appendSet(flags.count, version)
    for flag in flags { reply.appendBulk(flag) }
    reply.appendBulk("redirect")
    reply.appendInteger(redirection(of: client))
    reply.appendBulk("prefixes")
    let prefixes = tracking?.prefixes ?? []
    reply.appendArray(prefixes.count)
    for prefix in prefixes { reply.appendBulk(prefix) }
  }

  /// The reply to CLIENT GETREDIR: the ID that invalidations are redirected to, 0 for none, or -1
  /// if tracking is off.
  static func redirection(of client: ClientConnection) -> Int64 {
    client.node.tracking.options(of: client).map { Int64($0.redirection ?? 0) } ?? -1
  }
}

/// Looks for the target of CLIENT TRACKING ON REDIRECT. Its reactor answers with a record.
struct RedirectionLookup: FanOutCommand {
  private let id: UInt64

  init?(request: borrowing Arguments) {
    guard request.count > 4, request.equals(1, "TRACKING"), request.equals(2, "ON"),
      let id = (try? TrackingOptions(request, before: nil))?.redirection
    else { return nil }
    self.id = id
  }

  func concerns(_ peer: NodeID) -> Bool { ClientID.isAssigned(id, by: peer) }

  func perform(on node: StoreNode) -> [[UInt8]] { node.clients.client(id: id) == nil ? [] : [[]] }
}
