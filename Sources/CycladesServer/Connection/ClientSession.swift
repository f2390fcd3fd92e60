import CycladesStore

/// The options that a client has set on its connection. RESET restores the defaults.
struct ClientSession {
  /// The protocol version of replies, set by HELLO.
  var version = RESPVersion.v2
  /// Set by CLIENT SETNAME or HELLO SETNAME.
  var name = ""
  /// Set by CLIENT SETINFO.
  var libraryName = ""
  /// Set by CLIENT SETINFO.
  var libraryVersion = ""
  /// Set by SELECT.
  var database = 0
  /// Set by READONLY: any node serves reads on the cluster port.
  var isReadOnly = false
  /// Set by CLIENT REPLY: how many commands, the current one included, get no reply.
  var suppressedReplyCount = 0
  /// Set by CLIENT NO-EVICT, and only reported: no client is ever evicted to save memory.
  var isNoEvict = false
  /// Set by CLIENT NO-TOUCH, and only reported: the client's reads still count as accesses.
  var isNoTouch = false
}

/// Which features are active on a connection, like Redis' client flags.
///
/// Each feature keeps its per-connection state to itself and sets its flag, so that a command of a
/// connection without flags consults none of them.
struct ClientFlags: OptionSet {
  let rawValue: UInt8

  static let authenticated = Self(rawValue: 1 << 0)
  /// The user has an ACL that does not allow everything.
  static let restricted = Self(rawValue: 1 << 1)
  /// Between MULTI and EXEC.
  static let multi = Self(rawValue: 1 << 2)
  /// Has at least one subscription, or runs MONITOR.
  static let subscribed = Self(rawValue: 1 << 3)
  /// CLIENT TRACKING is on.
  static let tracking = Self(rawValue: 1 << 4)
  /// CLIENT TRACKING is on, with NOLOOP.
  static let noLoop = Self(rawValue: 1 << 5)
  /// Has shown the cluster's secret, and so needs no user.
  static let hasSecret = Self(rawValue: 1 << 6)
  /// Connected before the node knew the current users.
  static let awaitsUsers = Self(rawValue: 1 << 7)
}
