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
    try client.node.tracking.enable(options, for: client)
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
