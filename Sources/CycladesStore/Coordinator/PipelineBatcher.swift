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

    init(_ coordinator: TransactionCoordinator) { retries = Retries(coordinator) }
  }

  private final class Lane {
    var waiting: Deque<Batch> = []
    var running: TransactionID?
    var wave = ClientWave()
    /// The size of the last batch.
    var byteCount = 0

    var memberCount: Int { waiting.first?.members.count ?? 0 }
  }

  private let (reads, writes) = (Lane(), Lane())

  private static let batchBytes = 512 << 10
  /// A batch that takes longer may be stuck, and holds up no others.
  private static let waitMax = Duration.milliseconds(100)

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
      lane.waiting.append(Batch(coordinator))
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
    coordinator.host?.schedule(after: Self.waitMax, next)
    let program = TransactionProgram(form: .pipeline, pipeline: batch.commands.bytes)
    let retries = Retries(batchOf: batch.retries)
    let done: ValidatedRead.Completion = { [self] result, stale in
      if let host = coordinator.host,
        let delay = lane.wave.served(
          batch.members.count, waiting: lane.memberCount, took: host.now - startedAt, at: host.now)
      {
        host.schedule(after: delay) { self.flush(coordinator) }
      }
      complete(batch, result, stale: stale)
      next()
    }
    if lane === reads { return ValidatedRead(program, retries, done).attempt() }
    let transaction = Transaction(program, retries) { done($0, []) }
    transaction.holdsCommit = true
    transaction.start()
  }

  private func complete(_ batch: Batch, _ result: TransactionResult?, stale: [Bool]) {
    let all = batch.commands.bytes
    var (offset, start, stale) = (0, 0, stale[...])
    for member in batch.members {
      let commands = all.rawSpan.extracting(offset..<offset + member.byteCount)
      offset += member.byteCount
      switch result {
      case .executed(let replies):
        let end =
          start
          + SizedItems.offset(
            of: member.count, in: replies.rawSpan.extracting(droppingFirst: start))
        if stale.prefix(member.count).contains(true) {
          add(commands, member, to: writes, batch.retries.coordinator)
        } else {
          member.done(.executed(replies), start..<end)
        }
        (start, stale) = (end, stale.dropFirst(member.count))
      case .failed(.unknown): member.done(.failed(.unknown), 0..<0)
      case .rejected(let reply) where batch.members.count == 1: member.done(.rejected(reply), 0..<0)
      // One pipeline's stalled key or long reply must not fail the others.
      default: Self.runAlone(commands.array, Retries(within: batch.retries), member.done)
      }
    }
  }
}
