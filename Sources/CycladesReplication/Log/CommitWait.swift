/// Nagle's algorithm for entries: how long a leader's small requests may wait for the entry in
/// flight to commit, so that they share the next one.
///
/// They wait only while the log's writes hold entries of many groups, or the requests come from many
/// nodes. Such a load has few commands per entry, and keeps the disks and the network busy meanwhile.
/// The limit follows the time of a write, so a slow network still has many entries in flight.
struct CommitWait {
  /// Moving averages, times `weight`.
  private var groupCount = 0
  private var writeTime: UInt64 = 0

  private static let weight = 8
  private static let groupCountMin = 6
  /// A commit takes a follower's write in flight, its next one, and two messages.
  private static let writesPerCommit: UInt64 = 4
  private static let nanosecondsMax: UInt64 = 20_000_000

  func nanoseconds(hasManyOrigins: Bool) -> UInt64 {
    guard hasManyOrigins || groupCount >= Self.weight * Self.groupCountMin else { return 0 }
    return min(Self.nanosecondsMax, Self.writesPerCommit * writeTime / UInt64(Self.weight))
  }

  mutating func noteWrite(groupCount count: Int, lasting nanoseconds: UInt64) {
    groupCount = groupCount - groupCount / Self.weight + count
    writeTime = writeTime - writeTime / UInt64(Self.weight) + nanoseconds
  }
}
