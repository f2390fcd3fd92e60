internal import CycladesStateMachine

/// Copies of the locked keys that a script keeps coming back to, from which its replies are predicted.
///
/// A loop of dependent calls then takes a few trials instead of one for each call. The predictions are
/// guesses like any other: only the shards' replies count. A large key arrives over many round trips,
/// so a short script does not pay for its size.
final class KeyCopies {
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
  private static let bytesMax = 64 << 20

  func noteMiss(_ request: UnpackedCommand) { missed.formUnion(request.keys) }

  /// Runs a program, and undoes its writes to the copies.
  func withRun<Result>(_ body: () -> Result) -> Result {
    missed = []
    budget = WorkBudget()
    guard let scratch else { return body() }
    _ = scratch.shard.beginCheckpoint()
    defer { scratch.shard.rollBack() }
    return body()
  }

  /// Runs a command on the copies; `nil` if none of its keys has one.
  func perform(_ request: UnpackedCommand, _ packed: [UInt8], seed: UInt64) -> [UInt8]? {
    guard let scratch, let command = request.command,
      request.keys.contains(where: complete.contains),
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
  func extend(_ attempt: OpenAttempt, then done: @escaping () -> Void) {
    guard attempt.version.has(.keyCopies) else { return done() }
    roundCount += 1
    for key in missed { missCounts[key, default: 0] += 1 }
    pending += missed.filter { missCounts[$0] == Self.missesMin }.sorted {
      $0.lexicographicallyPrecedes($1)
    }.map { Fetch(id: attempt.id, keys: [$0]) }
    fetch(pieces: 1 + roundCount / 4, attempt, done)
  }

  private func fetch(pieces: Int, _ attempt: OpenAttempt, _ done: @escaping () -> Void) {
    guard pieces > 0, scratch?.usedBytes ?? 0 < Self.bytesMax,
      let index = pending.firstIndex(where: { missed.contains($0.keys[0]) })
    else { return done() }
    let request = pending.remove(at: index)
    let key = request.keys[0]
    attempt.coordinator.send(
      .fetch, request, to: attempt.table.shard(of: key.rawSpan), isWrite: false
    ) { [self] _, result in
      let copies = scratch ?? makeScratch(attempt)
      scratch = copies
      guard let result, result.status == .ok, copies.shard.install(result.values) else {
        return done()
      }
      let rest = result.replies
      if let next = Fetch(decoding: rest.rawSpan) {
        pending.append(next)
      } else {
        complete.insert(key)
      }
      fetch(pieces: pieces - 1, attempt, done)
    }
  }

  private func makeScratch(_ attempt: OpenAttempt) -> StoreShard {
    let scratch = StoreShard(
      seed: attempt.id.digest, valueBytesMax: Self.bytesMax, memoryBytesMax: 2 * Self.bytesMax,
      isAlone: true)
    scratch.shard.clusterVersion = attempt.version
    scratch.shard.table.takeOver(at: attempt.time)
    return scratch
  }
}
