public import CycladesStateMachine

/// A value that every replica keeps, and changes by applying the same commands in the same order.
///
/// ```swift
/// struct Counter: ReplicatedState, Codable {
///   var count = 0
///   mutating func apply(_ amount: Int, _ context: ApplyContext) -> Int {
///     count &+= amount
///     return count
///   }
/// }
/// ```
///
/// The state must have value semantics, because snapshots and streams hold copies of it. Types that
/// are `Codable` need no codec.
public protocol ReplicatedState: StateDeclarations, Sendable {
  /// A request to change the state.
  associatedtype Command: Sendable
  /// What a command returns; may be `Void`.
  associatedtype Output: Sendable
  /// What a command throws; `Never` if `apply` does not throw.
  associatedtype Failure: Error

  /// Applies a decided command, on every replica.
  ///
  /// It must be deterministic: take the time from `context`, use no random source, and do not
  /// depend on the order of a dictionary or set. Throwing does not undo changes, so validate first.
  /// A trap stops every replica, and again after a restart; see ``CommandPosition``.
  mutating func apply(_ command: Command, _ context: ApplyContext) throws(Failure) -> Output

  /// The earliest log time, in milliseconds since 1970, at which something in the state expires;
  /// `nil` by default. It is read after every log entry, so it must be fast.
  var nextDeadline: UInt64? { get }

  /// Removes what has expired. Called when log time has reached ``nextDeadline``, before the
  /// commands of that time. Afterwards `nextDeadline` must be `nil` or later than `time`.
  mutating func advance(to time: UInt64)

  /// The version of this release, from 1, which is the default. Raise it when `apply`, the state or
  /// a result changes.
  ///
  /// A group's version rises through its log once all replicas have a higher one, and earlier
  /// releases are refused from then on. `apply` reads it as `context.appVersion`, and below this
  /// value it must change the state as the earlier release did.
  static var appVersion: Int { get }

  /// How many bytes of its newest events each group retains in memory and in snapshots, beside
  /// those that a handler has not acknowledged; 16 MiB by default. A release may change it freely.
  static var eventRetentionBytes: Int { get }

  /// Whether a command may make the state larger, and so is refused at the configuration's
  /// `storedBytesMax`. True by default; return false for the commands that delete.
  static func mayGrow(_ command: Command) -> Bool

  /// Encodes the state for snapshots and digests.
  static var stateCodec: StateCodec<Self> { get }
  /// Encodes commands for the log.
  static var commandCodec: StateCodec<Command> { get }
  /// Encodes what `apply` returns.
  static var outputCodec: StateCodec<Output> { get }
  /// Encodes what `apply` throws.
  static var failureCodec: StateCodec<Failure> { get }
}

extension ReplicatedState {
  /// The version of an app that declares none.
  public static var appVersion: Int { 1 }

  /// 16 MiB.
  public static var eventRetentionBytes: Int { 16 << 20 }

  /// By default every command may.
  public static func mayGrow(_ command: Command) -> Bool { true }

  /// By default nothing expires.
  public var nextDeadline: UInt64? { nil }

  /// By default time changes nothing.
  public mutating func advance(to time: UInt64) {}
}

extension ReplicatedState where Self: Codable {
  /// The deterministic `Codable` encoding.
  public static var stateCodec: StateCodec<Self> { .codable() }
}

extension ReplicatedState where Command: Codable {
  /// The deterministic `Codable` encoding.
  public static var commandCodec: StateCodec<Command> { .codable() }
}

extension ReplicatedState where Output: Codable {
  /// The deterministic `Codable` encoding.
  public static var outputCodec: StateCodec<Output> { .codable() }
}

extension ReplicatedState where Output == Void {
  /// No bytes.
  public static var outputCodec: StateCodec<Void> { .empty }
}

extension ReplicatedState where Failure: Codable {
  /// The deterministic `Codable` encoding.
  public static var failureCodec: StateCodec<Failure> { .codable() }
}

/// A state whose `apply` is part of Cyclades. No release of an app changes it, so a replica need not
/// record digests of it to check a replay.
package protocol BuiltInState {}
