public import CycladesPaxos

/// Caller data that is passed with a command and returned with its outcome; opaque to the host.
public struct RequestContext: Sendable, Hashable {
  /// The first 64 bits of caller data, such as a request ID.
  public var a: UInt64
  /// The second 64 bits of caller data.
  public var b: UInt64

  /// Creates a context from two values of the caller's choice.
  public init(a: UInt64, b: UInt64) {
    self.a = a
    self.b = b
  }
}

/// Receives the outcomes of commands submitted to a host, on the reactor's thread.
///
/// These callbacks may submit further commands. They must not read ``ReplicaHost/machine(of:)``,
/// because the machine may be in the middle of a change.
public protocol ReplicaHostDelegate: AnyObject {
  /// Called exactly once per submitted command, never from inside `write` or `read`.
  ///
  /// `reply` holds what the state machine appended; it is empty unless the outcome is `done`, and
  /// is valid only during the call.
  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan)

  /// The host's view of a group's leader or membership changed.
  func leadershipChanged(_ group: UInt32)

  /// A peer sent a broadcast with `ReplicaHost.notify`. The bytes are valid only during the call,
  /// and the host has not validated them.
  func noticed(_ notice: RawSpan, from peer: NodeID)

  /// The host can no longer write its log and has stopped; nothing will be completed any more.
  func failed(_ error: ReplicationError)
}

/// A delegate that accepts the replies to all commands of a request at once.
package protocol BatchDelegate: ReplicaHostDelegate {
  /// Replaces the calls of `completed(_:_:_:)` when all commands of a request are done. `replies`
  /// holds `{ u32 size, bytes }` per context, in order.
  func complete(_ contexts: [RequestContext], _ replies: RawSpan)

  /// Called once after each `unknown` outcome, when the result is final. `reply` is the command's
  /// reply if it was executed after all. It is empty if it was not, or if that cannot be known.
  ///
  /// Not called for commands that are still unresolved when the host stops.
  func completeLate(_ context: RequestContext, _ reply: RawSpan)
}

extension ReplicaHostDelegate {
  /// Ignores the change.
  public func leadershipChanged(_ group: UInt32) {}

  /// Ignores the broadcast.
  public func noticed(_ notice: RawSpan, from peer: NodeID) {}

  /// The failure is logged by the host; by default nothing else happens.
  public func failed(_ error: ReplicationError) {}
}
