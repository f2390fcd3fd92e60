import CycladesReplication
import CycladesStore

extension ServerCommands {
  /// CLIENT TRACKING (ON | OFF) and its options.
  static func track(_ client: Client, _ arguments: borrowing Arguments) throws(Misuse) {
    if arguments.equals(2, "OFF") { return client.stopTracking() }
    guard arguments.equals(2, "ON") else { throw .syntax }
    let tracking = try Tracking(arguments, before: client.session.tracking)
    if let id = tracking.redirection, !client.node.mayKnow(id) {
      throw .other("ERR The client ID you want redirect to does not exist")
    }
    client.startTracking(tracking)
  }

  /// CLIENT CACHING (YES | NO)
  static func cache(_ client: Client, _ arguments: borrowing Arguments) throws(Misuse) {
    guard let choice = client.session.tracking?.choice else {
      throw .other(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT "
          + "mode enabled")
    }
    if arguments.equals(2, "YES") {
      guard choice == .chosen else {
        throw .other("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
      }
    } else if arguments.equals(2, "NO") {
      guard choice == .notDeclined else {
        throw .other("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
      }
    } else {
      throw .syntax
    }
    client.session.tracking?.caching = choice == .chosen
  }

  /// CLIENT TRACKINGINFO
  static func appendTracking(of client: Client, _ reply: inout Reply) {
    let (tracking, version) = (client.session.tracking, client.session.version)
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

  /// What CLIENT GETREDIR answers: who is told in place of the client, 0 for nobody, -1 when it does not track.
  static func redirection(of client: Client) -> Int64 {
    client.session.tracking.map { Int64($0.redirection ?? 0) } ?? -1
  }
}
