import CycladesStatus

/// Tells what a command's change waits for, and ends the command if that stays blocked.
struct WaitWatcher {
  private let terminal: Terminal
  private let start = ContinuousClock.now
  private var lasting = LastingWaits()
  private var blockedSince: ContinuousClock.Instant?

  /// Longer than an election or the restart of a small node.
  static let blockedMax = Duration.seconds(15)

  init(_ terminal: Terminal) { self.terminal = terminal }

  /// Prints the waits of some groups, and of one operation if given, once they have lasted.
  ///
  /// - Throws: `CommandFailure`, which begins with `failure`, if all have been blocked for too long.
  mutating func check(
    _ report: StatusReport, failure: String, of operation: String? = nil,
    where isIncluded: (StatusReport.Shard) -> Bool
  ) throws {
    let waits = report.findWaits(where: isIncluded).filter {
      $0.operation == operation ?? $0.operation
    }
    let now = ContinuousClock.now
    for wait in lasting.update(waits, at: now - start) { terminal.line(wait.text) }
    // A shard that seems to wait for a dead node may be queued for a stand-in, behind other copies.
    let isBlocked =
      !waits.isEmpty && waits.allSatisfy(\.isBlocked)
      && report.waits?.contains(where: \.isCatchingUp) != true
    blockedSince = isBlocked ? blockedSince ?? now : nil
    guard let blockedSince, now - blockedSince >= Self.blockedMax else { return }
    throw CommandFailure("\(failure): \(waits.map(\.text).joined(separator: "; "))")
  }
}
