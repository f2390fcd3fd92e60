internal import CycladesStateMachine

/// How far a consumer group has read. Redis 7.0, and so cluster versions before 3, keep counting
/// when entries that a group has not read are deleted or trimmed, and then report too large a lag.
extension Collection {
  /// A group's count of entries read once it has got its next entry; `nil` if unknown.
  func entriesRead(by group: StreamGroup, through next: StreamID, _ rules: ClusterVersion) -> Int64?
  {
    let skipsEntries =
      !rules.has(.redis74Streams)
      ? hasGaps(from: next, rules) : group.last < firstID || hasGaps(from: group.last, rules)
    if let read = group.read, !skipsEntries { return read &+ 1 }
    return distance(to: next, rules)
  }

  /// The number of entries that a group has yet to get; `nil` if unknown.
  func lag(of group: StreamGroup, _ rules: ClusterVersion) -> Int64? {
    let (state, length) = (stream, entries().count)
    if state.added == 0 { return 0 }
    if rules.has(.redis74Streams), length == 0 || Swift.max(group.last, state.deleted) < firstID {
      return Int64(length)
    }
    if let read = group.read, !hasGaps(from: group.last, rules) { return state.added &- read }
    return distance(to: group.last, rules).map { state.added &- $0 }
  }

  /// The number of entries ever added up to an ID; `nil` if deletions in the middle make that
  /// unknown.
  private func distance(to id: StreamID, _ rules: ClusterVersion) -> Int64? {
    let (state, entries) = (stream, entries())
    if state.added == 0 { return 0 }
    if entries.isEmpty, id <= state.last { return state.added }
    if rules.has(.redis74Streams), id != .zero, id < state.deleted { return nil }
    if id >= state.last { return id == state.last ? state.added : nil }
    let first = firstID
    guard state.deleted == .zero || state.deleted < first, id <= first else { return nil }
    return state.added &- Int64(entries.count) &+ (id == first ? 1 : 0)
  }

  /// Whether XDEL may have removed entries at or after an ID.
  private func hasGaps(from start: StreamID, _ rules: ClusterVersion) -> Bool {
    let deleted = stream.deleted
    guard deleted != .zero, start <= deleted, !entries().isEmpty else { return false }
    return rules.has(.redis74Streams) || firstID <= deleted
  }
}
