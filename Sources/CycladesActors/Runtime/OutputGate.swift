import CycladesPlanted
import CycladesReplicated
import CycladesState
import CycladesTransport
import DequeModule

/// Collects a leader's records into batches, and holds back all that depends on a batch until it has
/// committed.
///
/// One batch is in flight at a time, and the next fills meanwhile. So a commit never follows one
/// that was refused, and a read waits for every commit that it has seen. A batch without records is
/// confirmed by a linearizable read of the epoch.
final class OutputGate {
  final class Batch {
    /// Empty without records.
    fileprivate(set) var command = Reply()
    fileprivate(set) var works: [Work] = []
    /// Each is told whether the batch has committed.
    fileprivate(set) var completions: [(Bool) -> Void] = []
    fileprivate var freesSpace = false
  }

  private enum Flight { case none, waiting, confirmed, committed, failed }

  private let runtime: ActorRuntime
  private let shard: UInt32
  private let epoch: UInt64
  private let header: [UInt8]
  private let bytesMax: Int
  /// The first may be in flight.
  private(set) var batches = Deque<Batch>()
  private var open: Batch?
  private var spares: [Batch] = []
  private var flight = Flight.none
  private var lingersUntil: Instant?
  /// What the batch in flight takes of the `BatchWindow`.
  private var windowByteCount = 0
  private var round: GroupCommit.Round?

  /// Whether records wait because a node's disk is behind with its runs, or is making room.
  private(set) var isThrottled = false

  private static let lingerTime = Duration.milliseconds(1)

  // Made once, because a closure is an allocation.
  private lazy var onReply: ShardAccess.Completion = { [weak self] in
    self?.landed((try? ActorRuntime.coder.output(from: $0.get())) == nil ? .failed : .committed)
  }
  private lazy var onConfirmation: ShardAccess.Completion = { [weak self] in
    self?.landed((try? $0.get()) == nil ? .failed : .confirmed)
  }

  init(_ shard: UInt32, _ state: ActorShard, _ runtime: ActorRuntime) {
    self.shard = shard
    self.runtime = runtime
    epoch = state.epoch
    bytesMax = min(runtime.commandBytesMax, 4 << 20) - Commit.overheadMax
    header = Self.header(epoch: epoch)
  }

  private static func header(epoch: UInt64) -> [UInt8] {
    Reply.bytes {
      CommandCoder<ActorShard>.appendPrefix(to: &$0)
      ActorCommand(.batch(epoch: epoch, records: [])).append(to: &$0)
    }
  }

  private var current: Batch {
    if let open { return open }
    let batch = spares.popLast() ?? Batch()
    open = batch
    batches.append(batch)
    runtime.wake(shard)
    return batch
  }

  // MARK: Filling

  /// - Parameter byteCount: The size of the record, apart from `Commit.overheadMax`.
  @inline(__always) func append(byteCount: Int, _ record: (inout Reply) -> Void) {
    if let open, open.command.byteCount > 0,
      open.command.byteCount + byteCount > min(bytesMax, runtime.batchWindow.bytesMax)
    {
      self.open = nil
    }
    let batch = current
    if batch.command.byteCount == 0 { batch.command.append(contentsOf: header) }
    record(&batch.command)
  }

  func append(_ kind: ActorCommand.Kind, byteCount: Int = 0) {
    append(byteCount: byteCount, ActorCommand(kind).append)
  }

  /// Appends rare records, which stay in one batch.
  func append(measuring kinds: ActorCommand.Kind...) {
    let bytes = Reply.bytes { for kind in kinds { ActorCommand(kind).append(to: &$0) } }
    append(byteCount: bytes.count) { $0.append(contentsOf: bytes) }
  }

  /// The records so far do not wait for a disk, because the last of them makes room on it.
  func markAsFreeingSpace() { current.freesSpace = true }

  /// Holds the work until all records so far have committed, and the epoch is confirmed.
  func hold(_ work: Work) {
    current.works.append(work)
    if lingersUntil != nil { runtime.wake(shard) }
  }

  func hold(_ completion: @escaping (Bool) -> Void) { current.completions.append(completion) }

  // MARK: Committing

  private func landed(_ outcome: Flight) {
    flight = outcome
    runtime.wake(shard)
    leaveRound()
  }

  private func leaveRound() {
    guard let round = round.take() else { return }
    for other in runtime.groupCommit.leave(round) { runtime.wake(other) }
  }

  /// Passes on the batch in flight if it has ended, with whether it is known to have committed.
  func release(_ body: (Batch, Bool) -> Void) {
    guard flight != .none, flight != .waiting, let batch = batches.popFirst() else { return }
    let isDone = flight == .committed || flight == .confirmed && replica?.epoch == epoch
    flight = .none
    if windowByteCount > 0 { leaveWindow() }
    batch.freesSpace = false
    body(batch, isDone)
    for completion in batch.completions { completion(isDone) }
    batch.command.clear(keptBytesMax: 64 << 10)
    batch.works.removeAll(keepingCapacity: true)
    if !batch.completions.isEmpty { batch.completions.removeAll(keepingCapacity: true) }
    if spares.count < 2 { spares.append(batch) }
  }

  private func leaveWindow() {
    runtime.batchWindow.release(exchange(&windowByteCount, with: 0), of: shard)
    runtime.batchWindow.next.map(runtime.wake)
  }

  private var replica: ActorShard? { runtime.access.machine(of: shard)?.state }

  /// - Parameter expectsWork: Whether methods are running. A batch with only deliveries then waits
  ///   briefly for them, or a busy actor's commits would get only every second batch.
  func proposeNext(expectsWork: Bool) {
    guard flight == .none, let batch = batches.first else { return }
    isThrottled =
      !runtime.budget.admitsWrites && batch.command.byteCount > 0
      && !batches.contains(where: \.freesSpace)
    if isThrottled { return }
    if expectsWork, batch.works.isEmpty, open === batch {
      if lingersUntil == nil {
        lingersUntil = runtime.reactor.now + Self.lingerTime
        runtime.reactor.schedule(after: Self.lingerTime) { [runtime, shard] in runtime.wake(shard) }
      }
      if runtime.reactor.now < lingersUntil! { return }
    }
    if case let byteCount = batch.command.byteCount, byteCount >= BatchWindow.batchBytesMin {
      guard runtime.batchWindow.admit(byteCount, of: shard) else { return }
      windowByteCount = byteCount
      runtime.batchWindow.next.map(runtime.wake)
    } else if batch.command.byteCount > 0 {
      round = runtime.joinGroupCommit(shard)
      if round == nil { return }
    }
    lingersUntil = nil
    if open === batch { open = nil }
    flight = .waiting
    if batch.command.byteCount == 0 {
      if planted("readIgnoresEpoch") { return landed(.committed) }
      return runtime.access.confirmRead(of: shard, onConfirmation)
    }
    runtime.budget.noteWrite(byteCount: batch.command.byteCount)
    runtime.access.write(batch.command.bytes, to: shard, onReply)
    if planted("staleCommit") {
      let copy = Self.header(epoch: epoch + 1) + batch.command.bytes[header.count...]
      runtime.access.write(copy, to: shard) { _ in }
    }
  }

  /// Fails all that is held.
  func close() {
    leaveWindow()
    leaveRound()
    open = nil
    for batch in exchange(&batches, with: []) {
      for completion in batch.completions { completion(false) }
    }
  }
}
