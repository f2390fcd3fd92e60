import CycladesState

/// What the watchers of a process ask a group's leader, as a call to `ActorAddress.shard`. Each may arrive
/// twice, and gives a `WatchReply`.
enum WatchRequest: Codable, Sendable {
  /// Changes the watched paths of a session, or begins one. The `number` rises with each change.
  case update(session: UInt64?, number: UInt64, added: [ExactString], removed: [ExactString])
  /// Waits briefly for changes, and acknowledges those of an earlier reply.
  case poll(session: UInt64, acknowledged: UInt64)

  static let method = "watch"

  // Strings and numbers always encode.
  var invocation: Invocation {
    Invocation(method: Self.method, arguments: Arguments([try! SmallBytes(encoding: self)]))
  }
}

struct WatchReply: Codable, Sendable {
  /// `nil` if the leader does not know the session, which may then have missed any change.
  var session: UInt64?
  var number: UInt64 = 0
  var changed: [ExactString] = []
  /// Set if an update has had paths of another group.
  var groupCount: Int?
}
