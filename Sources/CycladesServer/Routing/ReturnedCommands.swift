import CycladesReplication
import CycladesStore
import CycladesTransport

/// Redirects commands that a shard returned because a split has moved their keys away. Shards defer
/// most commands instead, and the ``CommandSequencer`` takes those.
///
/// The client does not notice. A returned command waits, typically a few milliseconds, until the
/// new owner is known, and is then resubmitted in its original order. A connection's later commands
/// wait until it has none in flight in the old shard (`ProgramOrder`).
final class ReturnedCommands {
  private struct Waiting {
    let context: RequestContext
    let command: ReturnedCommand
    let since: Instant
  }

  private let cluster: ClusterView
  private let statistics: Statistics
  private let sequencer: CommandSequencer
  /// In the order in which they were submitted.
  private var waiting: [Waiting] = []
  private var isPollScheduled = false

  private static let pollInterval = Duration.milliseconds(1)

  init(_ cluster: ClusterView, statistics: Statistics, sequencer: CommandSequencer) {
    self.sequencer = sequencer
    self.cluster = cluster
    self.statistics = statistics
  }

  /// Takes over a command if `reply` says that its shard returned it; false for an ordinary reply.
  @inline(__always)
  func intercepts(_ context: RequestContext, _ reply: RawSpan) -> Bool {
    reply.byteCount > 0 && reply.byte(at: 0) <= 1 && redirect(context, reply)
  }

  private func redirect(_ context: RequestContext, _ reply: RawSpan) -> Bool {
    statistics.counters.returnedCommands += 1
    if let command = DeferredCommand(reply) {
      sequencer.resubmit(command, context)
      return true
    }
    guard let command = ReturnedCommand(reply) else { return false }
    if !resubmit(command, context) {
      waiting.append(Waiting(context: context, command: command, since: cluster.reactor.now))
      schedulePoll()
    }
    return true
  }

  /// Resubmits the waiting commands whose new owner is now known.
  func resubmitWaiting() {
    let commands = waiting
    waiting = []
    for one in commands where !resubmit(one.command, one.context) { waiting.append(one) }
  }

  /// Submits a command to the new owner of its slot; false if that is not known yet.
  private func resubmit(_ command: ReturnedCommand, _ context: RequestContext) -> Bool {
    let owner = cluster.table.shard(of: command.slot)
    if owner == command.shard || isCancelled(command) { return false }
    // Reads go through the log too, to stay ordered. One that avoids the log has waited for earlier
    // writes.
    if command.avoidsLog {
      cluster.host.read(UInt32(owner), context, command.packed.rawSpan)
    } else {
      cluster.upgrades.precedeWrite(to: UInt32(owner))
      cluster.host.write(UInt32(owner), context, command.packed.rawSpan)
    }
    return true
  }

  private func isCancelled(_ command: ReturnedCommand) -> Bool {
    cluster.map?.isOvertaken(command) ?? false
  }

  private func schedulePoll() {
    guard !isPollScheduled else { return }
    isPollScheduled = true
    cluster.reactor.schedule(after: Self.pollInterval) { [weak self] in
      guard let self else { return }
      isPollScheduled = false
      cluster.refreshSplits()
      failOverdue()
      if !waiting.isEmpty { schedulePoll() }
    }
  }

  /// Fails the commands that have timed out, or whose split was cancelled.
  private func failOverdue() {
    let now = cluster.reactor.now
    func isOverdue(_ one: Waiting) -> Bool {
      now - one.since > cluster.configuration.timeout || isCancelled(one.command)
    }
    let overdue = waiting.filter(isOverdue)
    if overdue.isEmpty { return }
    waiting.removeAll(where: isOverdue)
    var error = Reply()
    error.appendError("TRYAGAIN the shard of this key is being split; not executed")
    for one in overdue { cluster.host.delegate?.completed(one.context, .done, error.bytes.rawSpan) }
  }
}
