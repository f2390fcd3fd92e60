internal import CycladesStateMachine

/// The commits that a coordinator has sent, and that their shards have not confirmed yet.
///
/// A client has its reply before that, so its next read may meet the locks of its own write. Repeating
/// that read after the commit is faster than taking locks, and logs nothing.
final class OpenCommits {
  /// Calls its argument, in a later iteration, when some commits have ended.
  typealias Wait = (@escaping () -> Void) -> Void

  private final class Waiter {
    /// By shard, the commits that must have ended.
    let counts: [Int]
    var resume: (() -> Void)?

    init(_ counts: [Int]) { self.counts = counts }
  }

  /// By shard. Its commits end in their order.
  private var begun: [Int] = []
  private var ended: [Int] = []
  private var waiters: [Waiter] = []

  /// A shard that is down must not hold up the reads of others for long.
  private static let waitMax = Duration.milliseconds(250)

  func begin(in shard: Int) {
    while begun.count <= shard {
      begun.append(0)
      ended.append(0)
    }
    begun[shard] += 1
  }

  func end(in shard: Int) {
    ended[shard] += 1
    for waiter in waiters where isOver(waiter) { waiter.resume.take()?() }
    waiters.removeAll { $0.resume == nil }
  }

  /// A wait for the commits that are open now; `nil` if there are none.
  func wait(on host: any TransactionHost) -> Wait? {
    if begun == ended { return nil }
    let waiter = Waiter(begun)
    return { [self] resume in
      if isOver(waiter) { return host.schedule(after: .zero, resume) }
      waiter.resume = { host.schedule(after: .zero, resume) }
      waiters.append(waiter)
      host.schedule(after: Self.waitMax) { waiter.resume.take()?() }
    }
  }

  func removeAll() {
    for waiter in exchange(&waiters, with: []) { waiter.resume = nil }
  }

  private func isOver(_ waiter: Waiter) -> Bool {
    zip(ended, waiter.counts).allSatisfy { $0 >= $1 }
  }
}
