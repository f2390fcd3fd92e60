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

  /// Up to this many mailboxes are scanned for every caller, however long that takes.
  private static let exactCountMax = 10_000
  /// With more, a pause follows each round, so that scans take at most a twentieth of a core.
  private static let pauseFactor = 19
  /// After its pause, a round stands in for a late one for this long: more than a scrape interval.
  private static let lifetime = Duration.seconds(120)
  /// Well within the timeout of a survey.
  private static let waitMax = Duration.milliseconds(300)

  init(_ runtimes: [RuntimeHandle]) { self.runtimes = runtimes }

  /// New scans of these shards, or the previous ones if there are too many mailboxes for that.
  func scans(of shards: [UInt32], mailboxCount: Int, at time: UInt64) async -> [UInt32: MailboxScan]
  {
    let isExact = mailboxCount <= Self.exactCountMax
    if waiters == nil, isExact || .now > reusedUntil + Self.lifetime {
      scans = [:]
      reusedUntil = .now
    }
    if isExact { return await scan(shards, at: time).scans }
    guard .now >= reusedUntil else { return scans }
    if waiters == nil {
      waiters = []
      Task { await runRound(shards, at: time) }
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

  private func runRound(_ shards: [UInt32], at time: UInt64) async {
    var spent = Duration.zero
    for shard in Set(scans.keys).subtracting(shards) { scans[shard] = nil }
    // One at a time, because the reactor copies a mailbox that it changes during the scan.
    for shard in shards {
      let (found, duration) = await scan([shard], at: time)
      scans[shard] = found[shard]
      spent += duration
    }
    reusedUntil = .now + spent * Self.pauseFactor
    for waiter in waiters.take() ?? [] { waiter.finish() }
  }

  @concurrent private nonisolated func scan(_ shards: [UInt32], at time: UInt64) async -> (
    scans: [UInt32: MailboxScan], duration: Duration
  ) {
    var scans: [UInt32: MailboxScan] = [:]
    var duration = Duration.zero
    for runtime in runtimes {
      let copies = await runtime.call { runtime in
        shards.map { runtime.access.machine(of: $0)?.state.mailboxes }
      }
      duration += ContinuousClock().measure {
        for case (let shard, let copy?) in zip(shards, copies ?? []) {
          scans[shard] = MailboxScan(copy, at: time)
        }
      }
    }
    return (scans, duration)
  }
}
