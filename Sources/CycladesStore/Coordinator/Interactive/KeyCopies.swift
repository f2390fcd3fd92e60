internal import CycladesPlanted
internal import CycladesStateMachine
internal import CycladesTransport

/// Copies of the locked keys that a script keeps coming back to, from which its replies are predicted.
///
/// A loop of dependent calls then takes a few trials instead of one for each call. The predictions are
/// guesses like any other: only the shards' replies count. A large key arrives over many round trips,
/// so a short script does not pay for its size.
///
/// A script that keeps finding new keys is suspended at each, while that is read without a lock. Such a
/// copy lasts for one run. Each run may read twice as many, so the script's runs add up to linear time.
/// Reads take a round trip each, so they stop growing where plain guesses prove good enough.
final class KeyCopies {
  private let attempt: OpenAttempt
  private let graph: CallGraph
  private var coroutine: Coroutine?
  /// The key for which the script is suspended.
  private var awaited: [UInt8]?
  /// The keys that this run has asked for, whether each was small enough, and how many it may ask for.
  private var readAhead: [[UInt8]: Bool] = [:]
  private var readAheadMax = 0
  /// How many calls had no result up to the last read of this run, and of the run before.
  private var missCountAtRead = 0
  private var lastMissCountAtRead = 0
  private var scratch: StoreShard?
  private var complete: Set<[UInt8]> = []
  /// The next request for each key that is being copied. They take turns.
  private var pending: [Fetch] = []
  /// The keys of this run's calls without a result, and in how many runs each key has had such calls.
  private var missed: Set<[UInt8]> = []
  private var missCounts: [[UInt8]: Int] = [:]
  private var roundCount = 0
  private var budget = WorkBudget()

  private static let missesMin = 4
  private static let readAheadMin = 8
  /// Running so many calls again costs more than a read.
  private static let callsPerRead = 256
  /// For each coordinator, because each takes a thread.
  private static let suspendedMax = 8
  private static let smallBytesMax: UInt32 = 32 << 10
  private static let bytesMax = 64 << 20

  init(_ attempt: OpenAttempt, _ graph: CallGraph) {
    self.attempt = attempt
    self.graph = graph
  }

  /// Whether many calls that the run before made after its last read have proved right.
  private var guessesSuffice: Bool {
    graph.recentHitCount > 2 * lastMissCountAtRead + Self.readAheadMin
  }

  func noteMiss(_ request: UnpackedCommand) {
    let keys = request.keys
    missed.formUnion(keys)
    guard let coroutine else { return }
    for key in keys
    where readAhead.count < readAheadMax && readAhead[key] == nil
      && missCounts[key, default: 0] < Self.missesMin
    {
      awaited = key
      missCountAtRead = graph.missCount
      coroutine.yield()
    }
  }

  /// Runs a program, and undoes its writes to the copies.
  func run<Ending>(
    until deadline: Instant, _ body: @escaping () -> Ending, then done: @escaping (Ending) -> Void
  ) {
    let coordinator = attempt.coordinator
    let readsAhead =
      roundCount >= Self.missesMin && !missed.isEmpty
      && coordinator.lookaheads.count < Self.suspendedMax
      && !planted("noLookahead")
    if readsAhead, scratch == nil { scratch = makeScratch() }
    readAheadMax =
      Self.readAheadMin
      + (guessesSuffice ? graph.callCount / Self.callsPerRead : 2 * readAhead.count)
    lastMissCountAtRead = exchange(&missCountAtRead, with: 0)
    readAhead = [:]
    missed = []
    budget = WorkBudget()
    var ending: Ending?
    let run = { [scratch] in
      _ = scratch?.shard.beginCheckpoint()
      ending = body()
      scratch?.shard.rollBack()
    }
    coroutine = readsAhead ? Coroutine(run) : nil
    if coroutine == nil { run() } else { coordinator.lookaheads[attempt.id] = self }
    resume(until: deadline) { done(ending!) }
  }

  private func resume(until deadline: Instant, _ done: @escaping () -> Void) {
    coroutine?.resume()
    guard let key = awaited.take() else {
      if coroutine.take() != nil { attempt.coordinator.lookaheads[attempt.id] = nil }
      return done()
    }
    let read = ShareRead(share: Share(loans: [Loan(key: key)]), loanBytesMax: Self.smallBytesMax)
    attempt.coordinator.send(read, to: attempt.table.shard(of: key.rawSpan)) { [self] result in
      guard let host = attempt.coordinator.host, let scratch else { return }
      readAhead[key] = (try? scratch.shard.install(result.get().values)) ?? false
      if case .unanswered = result.error { readAheadMax = 0 }
      if host.now >= deadline || scratch.usedBytes >= Self.bytesMax { readAheadMax = 0 }
      resume(until: deadline, done)
    }
  }

  /// Lets a suspended script run to its end.
  func abandon() {
    readAheadMax = 0
    coroutine.take()?.resume()
  }

  /// Runs a command on the copies; `nil` if none of its keys has one.
  func perform(_ request: UnpackedCommand, _ packed: [UInt8], seed: UInt64) -> [UInt8]? {
    guard let scratch, let command = request.command,
      request.keys.contains(where: { complete.contains($0) || readAhead[$0] == true }),
      PackedCommand.decode(packed.rawSpan, into: scratch.inner) != nil
    else { return nil }
    let arguments = Arguments(packed.rawSpan, scratch.inner)
    guard budget.admits(scratch.cost(of: command, arguments, in: request.header.database)) else {
      return nil
    }
    var reply = Reply()
    scratch.shard.scope.seed = seed
    scratch.shard.table.releaseViews()
    scratch.perform(
      request.header, arguments, ApplyContext(group: 0, slot: 0, time: scratch.logTime),
      mayWrite: true, &reply)
    return reply.bytes
  }

  /// Fetches some pieces after a round of trials, the more the longer the script has taken.
  func extend(then done: @escaping () -> Void) {
    roundCount += 1
    for key in missed { missCounts[key, default: 0] += 1 }
    pending += missed.filter { missCounts[$0] == Self.missesMin }.sorted {
      $0.lexicographicallyPrecedes($1)
    }.map { Fetch(id: attempt.id, keys: [$0]) }
    fetch(pieces: 1 + roundCount / 4, done)
  }

  private func fetch(pieces: Int, _ done: @escaping () -> Void) {
    guard pieces > 0, scratch?.usedBytes ?? 0 < Self.bytesMax,
      let index = pending.firstIndex(where: { missed.contains($0.keys[0]) })
    else { return done() }
    let request = pending.remove(at: index)
    let key = request.keys[0]
    attempt.coordinator.send(request, to: attempt.table.shard(of: key.rawSpan)) { [self] result in
      let copies = scratch ?? makeScratch()
      scratch = copies
      guard let answer = try? result.get(), copies.shard.install(answer.records) else {
        return done()
      }
      if let next = answer.next {
        pending.append(next)
      } else {
        complete.insert(key)
      }
      fetch(pieces: pieces - 1, done)
    }
  }

  private func makeScratch() -> StoreShard {
    let scratch = StoreShard(
      seed: attempt.id.digest, valueBytesMax: Self.bytesMax, memoryBytesMax: 2 * Self.bytesMax,
      isAlone: true)
    scratch.shard.clusterVersion = attempt.version
    scratch.shard.table.takeOver(at: attempt.time)
    return scratch
  }
}
