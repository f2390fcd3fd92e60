import CycladesReplicated
import CycladesState
import CycladesTransport

/// Scans copies of a node's mailboxes on demand and off its reactors, so that no message pays for an
/// index.
actor MailboxScanner {
  private let runtimes: [RuntimeHandle]
  private var scans: [UInt32: MailboxScan] = [:]
  private var reusedUntil = ContinuousClock.now
  /// The callers that wait for the running round; `nil` if none runs.
  private var waiters: [AsyncStream<Never>.Continuation]?

  /// A longer round is followed by a pause, so that scans take at most a twentieth of a core.
  private static let cheapRound = Duration.milliseconds(10)
  private static let pauseFactor = 19
  /// Well within the timeout of a survey.
  private static let waitMax = Duration.milliseconds(300)

  init(_ runtimes: [RuntimeHandle]) { self.runtimes = runtimes }

  /// New scans of these shards, or the previous ones if there are too many mailboxes for that.
  func scans(of shards: [UInt32]) async -> [UInt32: MailboxScan] {
    if shards.isEmpty { scans = [:] }
    guard !shards.isEmpty, .now >= reusedUntil else { return scans }
    if waiters == nil {
      waiters = []
      Task { await runRound(shards) }
    }
    let (end, waiter) = AsyncStream<Never>.makeStream()
    waiters?.append(waiter)
    let timer = Task {
      try? await Task.sleep(for: Self.waitMax)
      waiter.finish()
    }
    for await _ in end {}
    timer.cancel()
    return scans
  }

  private func runRound(_ shards: [UInt32]) async {
    var spent = Duration.zero
    for shard in Set(scans.keys).subtracting(shards) { scans[shard] = nil }
    // One at a time, because the reactor copies a mailbox that it changes during the scan.
    for shard in shards {
      let (scan, duration) = await scan(shard)
      scans[shard] = scan
      spent += duration
    }
    if spent > Self.cheapRound { reusedUntil = .now + spent * Self.pauseFactor }
    for waiter in waiters.take() ?? [] { waiter.finish() }
  }

  @concurrent private nonisolated func scan(_ shard: UInt32) async -> (MailboxScan?, Duration) {
    let mailboxes = await runtimes[Int(shard) % runtimes.count].call {
      $0.access.machine(of: shard)?.state.mailboxes
    }
    let start = ContinuousClock.now
    return ((mailboxes ?? nil).map(MailboxScan.init), .now - start)
  }
}
