import CycladesStore

/// What a client chose for its connection; RESET puts it back.
struct ClientSession {
  /// Who the client is, once it has logged in, or where it need not.
  var user: User?
  /// The protocol version of replies, chosen by HELLO.
  var version = RESPVersion.v2
  /// The name given by CLIENT SETNAME or HELLO SETNAME.
  var name = ""
  /// The name of the client library, given by CLIENT SETINFO.
  var libraryName = ""
  /// The version of the client library, given by CLIENT SETINFO.
  var libraryVersion = ""
  /// The database that SELECT chose.
  var database = 0
  /// What CLIENT TRACKING asked for.
  var tracking: Tracking?
  /// True after READONLY: reads on the cluster port are answered by any node.
  var isReadOnly = false
  /// How many commands from the one at hand on are not answered: set by CLIENT REPLY.
  var unansweredCount = 0
  /// True after CLIENT NO-EVICT ON, which is only reported: no client is closed to save memory.
  var isNoEvict = false
  /// True after CLIENT NO-TOUCH ON, which is only reported: what the client reads counts as used.
  var isNoTouch = false

  init(_ user: User?) { self.user = user }

  /// Whether the client is somebody.
  var isTrusted: Bool { user != nil }
}
