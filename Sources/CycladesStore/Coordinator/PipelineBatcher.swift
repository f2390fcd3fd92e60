internal import CycladesStateMachine
internal import DequeModule

/// Group commit for pipelines across shards.
///
/// Commands that take effect at one moment also keep their order, so a pipeline runs as a transaction.
/// The pipelines of all connections share one, which costs each shard two log entries however many
/// there are, and keeps them from meeting each other's locks.
final class PipelineBatcher {
  private struct Pipeline {
    let commands: [[UInt8]]
    let retries: Retries
    let done: TransactionCoordinator.Completion

    func runAlone() {
      Transaction(TransactionProgram(form: .pipeline, commands: commands), retries, done).start()
    }
  }

  private var reads: Deque<Pipeline> = []
  private var writes: Deque<Pipeline> = []
  /// The batch of writes for which the next one waits.
  private var running: TransactionID?

  private static let batchBytes = 512 << 10
  /// A batch that takes longer may be stuck, and holds up no others.
  private static let waitMax = Duration.milliseconds(100)

  func add(
    _ commands: [[UInt8]], isAlone: Bool, _ retries: Retries,
    _ done: @escaping TransactionCoordinator.Completion
  ) {
    let pipeline = Pipeline(commands: commands, retries: retries, done: done)
    if isAlone { return pipeline.runAlone() }
    TransactionProgram(form: .pipeline, commands: commands).isPlainRead
      ? reads.append(pipeline) : writes.append(pipeline)
  }

  func removeAll() { (reads, writes) = ([], []) }

  func flush(_ coordinator: TransactionCoordinator) {
    while !reads.isEmpty {
      let (batch, program) = Self.take(from: &reads)
      ValidatedRead(program, Retries(coordinator, mayWait: false)) { [self] result, stale in
        complete(batch, result, stale: stale)
        flush(coordinator)
      }.attempt()
    }
    guard running == nil, !writes.isEmpty else { return }
    let (batch, program) = Self.take(from: &writes)
    let id = coordinator.nextID()
    running = id
    let next = { [self] in
      guard running == id else { return }
      running = nil
      flush(coordinator)
    }
    coordinator.host?.schedule(after: Self.waitMax, next)
    Transaction(program, Retries(coordinator, mayWait: false)) { [self] result in
      complete(batch, result, stale: [])
      next()
    }.start()
  }

  private static func take(from queue: inout Deque<Pipeline>) -> ([Pipeline], TransactionProgram) {
    var (batch, program, byteCount) = ([Pipeline](), TransactionProgram(form: .pipeline), 0)
    while byteCount < batchBytes, let pipeline = queue.popFirst() {
      batch.append(pipeline)
      program.commands += pipeline.commands
      byteCount += pipeline.commands.reduce(0) { $0 + $1.count }
    }
    return (batch, program)
  }

  private func complete(_ batch: [Pipeline], _ result: TransactionResult?, stale: [Bool]) {
    guard case .executed(let replies) = result else {
      // One pipeline's stalled key or long reply must not fail the others.
      for pipeline in batch {
        if case .failed(.unknown) = result {
          pipeline.done(.failed(.unknown))
        } else {
          pipeline.runAlone()
        }
      }
      return
    }
    var (start, stale) = (0, stale[...])
    for pipeline in batch {
      let count = pipeline.commands.count
      let end =
        start + SizedItems.offset(of: count, in: replies.rawSpan.extracting(droppingFirst: start))
      if stale.prefix(count).contains(true) {
        writes.append(pipeline)
      } else {
        pipeline.done(.executed(Array(replies[start..<end])))
      }
      (start, stale) = (end, stale.dropFirst(count))
    }
  }
}
