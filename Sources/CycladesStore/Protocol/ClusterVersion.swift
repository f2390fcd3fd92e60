/// The rules by which replicas apply their logs. A cluster has the highest version that all its
/// nodes support.
///
/// Code that changes the result of `apply` compares with the version of its shard, which rises only
/// by an entry of the shard's log, and keeps the old behaviour for the entries before that one.
public struct ClusterVersion: RawRepresentable, Comparable, Hashable, Sendable {
  /// The number that `cyclades status` shows.
  public let rawValue: UInt32

  /// Makes a version of its number.
  public init(rawValue: UInt32) { self.rawValue = rawValue }

  /// The first release.
  public static let v1 = Self(rawValue: 1)
  /// `RESTORE` verifies its payload, scripts do not depend on the processor, and Cyclades' own
  /// error messages are reworded.
  public static let v2 = Self(rawValue: 2)
  /// The commands and script behaviour of Redis 7.4, and replicated users.
  public static let v3 = Self(rawValue: 3)
  /// Shards store scripts, and their calls are logged by digest.
  public static let v4 = Self(rawValue: 4)
  /// Transactions across shards, merges, shards made on demand, and more than 32 nodes.
  public static let v5 = Self(rawValue: 5)
  /// Values cross shards in pieces that depend on their content alone, and shards remember that
  /// they have evicted a session.
  public static let v6 = Self(rawValue: 6)
  /// Transactions queue for locks, scripts across shards have one time, and reads across shards
  /// name their request and log no values.
  public static let v7 = Self(rawValue: 7)
  /// `OBJECT IDLETIME` fails. Version 8 concerns only apps, and the server skips it.
  public static let v9 = Self(rawValue: 9)
  /// The highest version that this build supports.
  public static let latest = v9

  /// The lowest version that this build serves, which is that of release 0.5.0. It only replays the
  /// log entries of older ones.
  package static let floor = v7

  /// The version of Redis whose commands and replies are followed; clients switch features by it.
  package var redisVersion: String { has(.redis74Commands) ? "7.4.0" : "7.0.15" }

  /// Compares the numbers.
  public static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}
