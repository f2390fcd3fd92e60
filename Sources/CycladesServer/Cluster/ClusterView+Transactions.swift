import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

extension ClusterView: TransactionHost {
  var node: UInt32 { id.rawValue }
  var time: UInt64 { host.time }
  var now: Instant { reactor.now }

  func isReachable(_ shard: Int) -> Bool { host.leader(of: UInt32(shard)) != nil }

  func submit(
    _ step: [UInt8], to shard: Int, isWrite: Bool, late: (([UInt8]) -> Void)?,
    _ done: @escaping (Outcome, [UInt8]) -> Void
  ) {
    if isWrite { upgrades.precedeWrite(to: UInt32(shard)) }
    let context = register(late: late, done)
    isWrite
      ? host.write(UInt32(shard), context, step.rawSpan)
      : host.read(UInt32(shard), context, step.rawSpan)
  }

  func schedule(after delay: Duration, _ body: @escaping () -> Void) {
    reactor.schedule(after: delay, body)
  }

  func refreshTable(keeping patterns: [[UInt8]]) {
    keep(patterns)
    // The map may not be inspected during a completion.
    reactor.schedule(after: .zero) { [weak self] in self?.refreshSplits() }
  }
}
