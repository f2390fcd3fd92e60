internal import CycladesStateMachine
internal import CycladesTransport
internal import DequeModule

/// Group commit for pipelines across shards.
///
/// Commands that take effect at one moment also keep their order, so a pipeline runs as a transaction.
/// The pipelines of all connections share one, which costs each shard two log entries however many
/// there are, and keeps them from meeting each other's locks. One batch of writes and one of reads run at
/// a time, while the next ones fill.
final class PipelineBatcher {
  private struct Member {
    let count: Int
    let byteCount: Int
    let done: Pipeline.Completion
  }

  private final class Batch {
    var pipeline = Pipeline()
    var members: [Member] = []
    /// The timeout of its members.
    let retries: Retries
    /// Once it is to be split, whether each member has a blocked key.
    var blocked: [Bool]?

    init(_ retries: Retries) { self.retries = retries }

    /// Adds a member, whose items begin at an offset of another pipeline.
    func add(_ member: Member, at offset: Int, of other: borrowing Pipeline) {
      pipeline.append(offset..<offset + member.byteCount, count: member.count, of: other)
      members.append(member)
    }

    /// Visits the members, with their position and the offset of their items.
    func forEachMember(_ visit: (Member, _ index: Int, _ offset: Int) -> Void) {
      var offset = 0
      for (index, member) in members.enumerated() {
        visit(member, index, offset)
        offset += member.byteCount
      }
    }

    /// A batch of the members at some positions.
    func part(where isIncluded: (Int) -> Bool) -> Batch {
      let part = Batch(retries)
      forEachMember { member, index, offset in
        if isIncluded(index) { part.add(member, at: offset, of: pipeline) }
      }
      return part
    }

    /// The retries of its transaction, which ends early if only some members are blocked.
    func makeRetries(partOf whole: Retries? = nil) -> Retries {
      let own = Retries(batchOf: retries, partOf: whole)
      if members.count > 1 { own.splits = noteBlocked }
      return own
    }

    private func noteBlocked(_ isBlocked: (RawSpan) -> Bool) -> Bool {
      let (all, reader) = (pipeline.items.bytes, PipelineItemReader())
      var found = [Bool](repeating: false, count: members.count)
      forEachMember { member, index, offset in
        reader.forEachKey(of: all.rawSpan.extracting(offset..<offset + member.byteCount)) {
          if isBlocked($0) { found[index] = true }
        }
      }
      blocked = found.contains(true) && found.contains(false) ? found : nil
      return blocked != nil
    }

    var program: TransactionProgram {
      TransactionProgram(
        form: .pipeline, pipeline: pipeline,
        mayShareLocks: true)
    }
  }

  private final class Lane {
    var waiting: Deque<Batch> = []
    var running: TransactionID?
    /// The size and the duration of the last batch.
    var byteCount = 0
    var duration = Duration.zero

    var memberCount: Int { waiting.first?.members.count ?? 0 }

    /// The batch that is filling.
    func open(_ coordinator: TransactionCoordinator) -> Batch {
      if let last = waiting.last, last.pipeline.items.byteCount < batchBytes { return last }
      let batch = Batch(Retries(coordinator))
      batch.pipeline.items.reserve(byteCount)
      waiting.append(batch)
      return batch
    }
  }

  private let (reads, writes) = (Lane(), Lane())

  private static let batchBytes = 512 << 10
  /// A batch that takes much longer than the last may be stuck, and holds up no others.
  private static let waits = Duration.milliseconds(100)...Duration.seconds(1)

  func add(
    _ pipeline: borrowing Pipeline, _ coordinator: TransactionCoordinator,
    _ done: @escaping Pipeline.Completion
  ) {
    let member = Member(count: pipeline.count, byteCount: pipeline.items.byteCount, done: done)
    (pipeline.traits.isRead ? reads : writes).open(coordinator).add(member, at: 0, of: pipeline)
  }

  static func runAlone(
    _ pipeline: Pipeline, _ retries: Retries, _ done: @escaping Pipeline.Completion
  ) {
    Transaction(TransactionProgram(form: .pipeline, pipeline: pipeline), retries) {
      done($0, $0.completion.reply.indices)
      retries.coordinator.flush()
    }.start()
  }

  func removeAll() { (reads.waiting, writes.waiting) = ([], []) }

  /// Starts the batches that are due, and sends the commits that were held for them.
  func flush(_ coordinator: TransactionCoordinator) {
    start(reads, coordinator)
    start(writes, coordinator)
  }

  private func start(_ lane: Lane, _ coordinator: TransactionCoordinator) {
    guard let startedAt = coordinator.host?.now else { return }
    let isRead = lane === reads
    let count = lane.waiting.count > 1 ? Int(Int32.max) : lane.memberCount
    if coordinator.scheduler.delaysBatch(ofReads: isRead, having: count, at: startedAt) { return }
    if !isRead { coordinator.sendHeldCommits() }
    guard lane.running == nil, let batch = lane.waiting.popFirst() else { return }
    let id = coordinator.nextID()
    (lane.running, lane.byteCount) = (id, batch.pipeline.items.byteCount)
    let next = { [self] in
      if lane.running == id { lane.running = nil }
      flush(coordinator)
    }
    let wait = min(max(lane.duration * 3, Self.waits.lowerBound), Self.waits.upperBound)
    coordinator.host?.schedule(after: wait, next)
    let retries = batch.makeRetries()
    let commits = isRead ? coordinator.commitsBeforeRead() : nil
    let done: ValidatedRead.Completion = { [self] result, stale in
      lane.duration = (coordinator.host?.now ?? startedAt) - startedAt
      if let host = coordinator.host,
        let delay = coordinator.scheduler.batchEnded(
          ofReads: isRead, count: batch.members.count, waiting: lane.memberCount,
          took: lane.duration, at: host.now)
      {
        host.schedule(after: delay) { self.flush(coordinator) }
      }
      complete(batch, retries, result, stale: stale, rereadingAfter: commits)
      next()
    }
    isRead
      ? ValidatedRead(batch.program, retries, done).attempt()
      : Transaction(batch.program, retries) { done($0, []) }.start()
  }

  /// - Parameters:
  ///   - stale: for each item of a read, whether it must be repeated.
  ///   - commits: those after which it is repeated as a read. Without any, it takes locks.
  private func complete(
    _ batch: Batch, _ retries: Retries, _ result: TransactionResult?, stale: [Bool] = [],
    rereadingAfter commits: OpenCommits.Wait? = nil
  ) {
    switch result {
    case .executed(let replies):
      guard let rest = distribute(replies, of: batch, stale: stale[...]) else { return }
      guard let commits else { return takeLocks(rest) }
      commits { self.reread(rest) }
    case .failed(.unknown),
      .rejected where batch.members.count == 1, .timedOut where batch.retries.isOverdue:
      for member in batch.members { member.done(result!, 0..<0) }
    case _ where batch.members.count == 1:
      Self.runAlone(batch.pipeline, Retries(within: batch.retries), batch.members[0].done)
    default: split(batch, retries)
    }
  }

  private func reread(_ batch: Batch) {
    let retries = batch.makeRetries()
    ValidatedRead(batch.program, retries) { [self] result, stale in
      complete(batch, retries, result, stale: stale)
      flush(retries.coordinator)
    }.attempt()
  }

  private func takeLocks(_ batch: Batch) {
    batch.forEachMember { member, _, offset in
      writes.open(batch.retries.coordinator).add(member, at: offset, of: batch.pipeline)
    }
  }

  /// One pipeline's blocked key or long reply must not fail the others, nor cost each a transaction. If it
  /// is unknown which they are, the batch is halved.
  private func split(_ batch: Batch, _ whole: Retries) {
    let sides = batch.blocked ?? batch.members.indices.map { $0 >= batch.members.count / 2 }
    for side in [false, true] {
      let part = batch.part { sides[$0] == side }
      let retries = part.makeRetries(partOf: batch.blocked == nil ? nil : whole)
      Transaction(part.program, retries) { [self] in
        complete(part, retries, $0)
        flush(retries.coordinator)
      }.start()
    }
  }

  /// Gives the members their replies, and returns those with a stale one, if there are any.
  private func distribute(_ replies: [UInt8], of batch: Batch, stale: ArraySlice<Bool>) -> Batch? {
    var (start, stale, rest) = (0, stale, Batch?.none)
    batch.forEachMember { member, _, offset in
      let end =
        start
        + SizedItems.offset(of: member.count, in: replies.rawSpan.extracting(droppingFirst: start))
      if stale.prefix(member.count).contains(true) {
        rest = rest ?? Batch(batch.retries)
        rest?.add(member, at: offset, of: batch.pipeline)
      } else {
        member.done(.executed(replies), start..<end)
      }
      start = end
      stale = stale.dropFirst(member.count)
    }
    return rest
  }
}
