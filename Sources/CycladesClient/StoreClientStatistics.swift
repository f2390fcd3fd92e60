/// The counters of a client since it was created.
public struct StoreClientStatistics: Sendable, Hashable {
  /// Commands that completed, successfully or not.
  public internal(set) var commands: UInt64 = 0
  /// Retries after an attempt with an unknown outcome.
  public internal(set) var repetitions: UInt64 = 0
  /// MOVED redirections.
  public internal(set) var redirections: UInt64 = 0
  /// Connections that were lost, or could not be made.
  public internal(set) var lostConnections: UInt64 = 0

  /// Makes statistics with all counters at zero.
  public init() {}

  /// Adds the counters of two clients.
  public static func + (a: Self, b: Self) -> Self {
    var sum = a
    sum.commands += b.commands
    sum.repetitions += b.repetitions
    sum.redirections += b.redirections
    sum.lostConnections += b.lostConnections
    return sum
  }
}
