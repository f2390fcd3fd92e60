package import CycladesStateMachine
internal import CycladesTransport
internal import DequeModule

/// Consecutive commands of one connection: those that are ``Command/isPipelinable``, and from cluster
/// version 6 calls of stored scripts whose keys share a slot.
package struct Pipeline {
  /// Gets the result of a batch. If that was executed, the range has this pipeline's sized replies.
  package typealias Completion = (TransactionResult, Range<Int>) -> Void

  /// Packed commands, each after its 32-bit size.
  package var commands = Reply()
  package var count = 0
  /// Whether all are ``Command/isValidatable``.
  package var isRead = true

  /// No key of such a command is too long, so none of its parts can fail alone.
  package static let commandBytesMax = 256 << 10

  package init() {}
}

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
    var commands = Reply()
    var members: [Member] = []
    /// The timeout of its members.
    let retries: Retries
    /// Once it is to be split, whether each member has a blocked key.
    var blocked: [Bool]?

    init(_ retries: Retries) { self.retries = retries }

    /// A batch of the members at some positions.
    func part(where isIncluded: (Int) -> Bool) -> Batch {
      let (part, all) = (Batch(retries), commands.bytes)
      var offset = 0
      for (index, member) in members.enumerated() {
        defer { offset += member.byteCount }
        guard isIncluded(index) else { continue }
        part.members.append(member)
        part.commands.append(all.rawSpan.extracting(offset..<offset + member.byteCount))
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
      let (all, list) = (commands.bytes, retries.coordinator.list)
      var found = [Bool](repeating: false, count: members.count)
      var offset = 0
      for (index, member) in members.enumerated() {
        defer { offset += member.byteCount }
        _ = SizedItems.forEach(all.rawSpan.extracting(offset..<offset + member.byteCount)) { item in
          let bytes = PackedCommand.unwrapped(item)
          guard let header = PackedCommand.decode(bytes, into: list),
            let command = Command.coded(header.code)
          else { return }
          let arguments = Arguments(bytes, list)
          for position in command.keyPositions(ofPacked: arguments)
          where isBlocked(arguments[position]) {
            found[index] = true
          }
        }
      }
      blocked = found.contains(true) && found.contains(false) ? found : nil
      return blocked != nil
    }

    var program: TransactionProgram {
      TransactionProgram(
        form: .pipeline, pipeline: commands.bytes,
        mayShareLocks: retries.coordinator.host?.version.has(.orderedWrites) == true)
    }
  }

  private final class Lane {
    var waiting: Deque<Batch> = []
    var running: TransactionID?
    var wave = ClientWave()
    /// The size and the duration of the last batch.
    var byteCount = 0
    var duration = Duration.zero

    var memberCount: Int { waiting.first?.members.count ?? 0 }
  }

  private let (reads, writes) = (Lane(), Lane())

  private static let batchBytes = 512 << 10
  /// A batch that takes much longer than the last may be stuck, and holds up no others.
  private static let waits = Duration.milliseconds(100)...Duration.seconds(1)

  func add(
    _ pipeline: borrowing Pipeline, _ coordinator: TransactionCoordinator,
    _ done: @escaping Pipeline.Completion
  ) {
    let bytes = pipeline.commands.bytes
    add(
      bytes.rawSpan, Member(count: pipeline.count, byteCount: bytes.count, done: done),
      to: pipeline.isRead ? reads : writes, coordinator)
  }

  private func add(
    _ commands: RawSpan, _ member: Member, to lane: Lane, _ coordinator: TransactionCoordinator
  ) {
    if lane.waiting.last?.commands.byteCount ?? .max >= Self.batchBytes {
      lane.waiting.append(Batch(Retries(coordinator)))
      lane.waiting.last!.commands.reserve(lane.byteCount)
    }
    let batch = lane.waiting.last!
    batch.commands.append(commands)
    batch.members.append(member)
  }

  static func runAlone(
    _ commands: [UInt8], _ retries: Retries, _ done: @escaping Pipeline.Completion
  ) {
    Transaction(TransactionProgram(form: .pipeline, pipeline: commands), retries) {
      done($0, $0.completion.reply.indices)
    }.start()
  }

  func removeAll() { (reads.waiting, writes.waiting) = ([], []) }

  func flush(_ coordinator: TransactionCoordinator) {
    start(reads, coordinator)
    start(writes, coordinator)
  }

  private func start(_ lane: Lane, _ coordinator: TransactionCoordinator) {
    guard let startedAt = coordinator.host?.now else { return }
    if lane.wave.shouldWait(
      having: lane.waiting.count > 1 ? Int(Int32.max) : lane.memberCount, at: startedAt)
    {
      return
    }
    if lane === writes { coordinator.sendHeldCommits() }
    guard lane.running == nil, let batch = lane.waiting.popFirst() else { return }
    let id = coordinator.nextID()
    (lane.running, lane.byteCount) = (id, batch.commands.byteCount)
    let next = { [self] in
      if lane.running == id { lane.running = nil }
      flush(coordinator)
    }
    let wait = min(max(lane.duration * 3, Self.waits.lowerBound), Self.waits.upperBound)
    coordinator.host?.schedule(after: wait, next)
    let program = batch.program
    let retries = batch.makeRetries()
    let done: ValidatedRead.Completion = { [self] result, stale in
      lane.duration = (coordinator.host?.now ?? startedAt) - startedAt
      if let host = coordinator.host,
        let delay = lane.wave.served(
          batch.members.count, waiting: lane.memberCount, took: lane.duration, at: host.now)
      {
        host.schedule(after: delay) { self.flush(coordinator) }
      }
      complete(batch, retries, result, stale: stale)
      next()
    }
    if lane === reads { return ValidatedRead(program, retries, done).attempt() }
    let transaction = Transaction(program, retries) { done($0, []) }
    // Other batches may be waiting for its locks.
    transaction.holdsCommit = !coordinator.hotKeys.containsAny(of: [HotKeys.pipelines])
    transaction.start()
  }

  private func complete(
    _ batch: Batch, _ retries: Retries, _ result: TransactionResult?, stale: [Bool] = []
  ) {
    switch result {
    case .executed(let replies): distribute(replies, of: batch, stale: stale[...])
    case .failed(.unknown),
      .rejected where batch.members.count == 1, .timedOut where batch.retries.isOverdue:
      for member in batch.members { member.done(result!, 0..<0) }
    case _ where batch.members.count == 1:
      Self.runAlone(batch.commands.bytes, Retries(within: batch.retries), batch.members[0].done)
    default: split(batch, retries)
    }
  }

  /// One pipeline's blocked key or long reply must not fail the others, nor cost each a transaction. If it
  /// is unknown which they are, the batch is halved.
  private func split(_ batch: Batch, _ whole: Retries) {
    let sides = batch.blocked ?? batch.members.indices.map { $0 >= batch.members.count / 2 }
    for side in [false, true] {
      let part = batch.part { sides[$0] == side }
      let retries = part.makeRetries(partOf: batch.blocked == nil ? nil : whole)
      Transaction(part.program, retries) { self.complete(part, retries, $0) }.start()
    }
  }

  private func distribute(_ replies: [UInt8], of batch: Batch, stale: ArraySlice<Bool>) {
    let all = batch.commands.bytes
    var (offset, start, stale) = (0, 0, stale)
    for member in batch.members {
      let end =
        start
        + SizedItems.offset(of: member.count, in: replies.rawSpan.extracting(droppingFirst: start))
      if stale.prefix(member.count).contains(true) {
        let commands = all.rawSpan.extracting(offset..<offset + member.byteCount)
        add(commands, member, to: writes, batch.retries.coordinator)
      } else {
        member.done(.executed(replies), start..<end)
      }
      offset += member.byteCount
      start = end
      stale = stale.dropFirst(member.count)
    }
  }
}
