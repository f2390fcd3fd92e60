import CycladesReplication
import CycladesStore
import CycladesTransport
import DequeModule

/// Passes commands to the transaction coordinator, in the order of their connection: those with keys
/// of several shards, those that a shard has deferred, and all that follow either in a pipeline.
///
/// A connection's queue starts once none of its commands is in flight to a shard. Consecutive simple
/// commands then run together, and any other alone.
final class CommandSequencer {
  private struct Item {
    let context: RequestContext
    let packed: [UInt8]
    let deferredBy: UInt32?
    let isPipelinable: Bool
    /// The one shard of a command that is too large for a log entry.
    let uploadTarget: UInt32?

    init(
      _ packed: [UInt8], _ context: RequestContext, deferredBy: UInt32? = nil,
      uploadTarget: UInt32? = nil
    ) {
      self.uploadTarget = uploadTarget
      (self.packed, self.context, self.deferredBy) = (packed, context, deferredBy)
      isPipelinable =
        uploadTarget == nil && PackedCommand.command(of: packed)?.isPipelinable == true
    }
  }

  private final class Queue {
    var items: Deque<Item> = []
    var isRunning = false
    var isAwake = false
    var batchCountMax = CommandSequencer.batchCountMax
    /// The commands up to this one have waited for a whole timeout already.
    var overdue: RequestContext?
  }

  private let clients: Clients
  private let cluster: ClusterView
  private var queues = ConnectionTable<Queue>()
  private var awake: [ConnectionID] = []
  private lazy var delegate = cluster.host.delegate as? any BatchDelegate

  private static let batchCountMax = 4096
  private static let batchBytesMax = 256 << 10

  init(_ clients: Clients) {
    self.clients = clients
    cluster = clients.cluster
  }

  /// Queues a command that has begun with the destination `severalShards`.
  func append(
    _ packed: [UInt8], _ context: RequestContext, of client: ClientConnection,
    uploadTarget: UInt32? = nil
  ) {
    let queue = queue(of: client)
    let item = Item(packed, context, uploadTarget: uploadTarget)
    queue.items.append(item)
    if cluster.configuration.leadsNearClients, item.isPipelinable,
      let shard = cluster.coordinator.firstShard(of: packed)
    {
      cluster.rebalancer?.shardLoad?.note(UInt32(shard), isPinned: true)
    }
    if !queue.isAwake, !queue.isRunning { wake(client) }
  }

  /// Takes over a command that its shard has deferred.
  func resubmit(_ command: DeferredCommand, _ context: RequestContext) {
    let item = Item(command.packed, context, deferredBy: command.shard)
    if context.isInternal {
      return cluster.coordinator.run(item.packed, deferredBy: Int(command.shard)) {
        self.complete([item], $0)
      }
    }
    guard let client = clients[ConnectionID(rawValue: context.a)] else {
      return complete([item], .failed(.notDone(.stopping)))
    }
    client.resequence(RequestID(context))
    let queue = queue(of: client)
    let earlier = queue.items.lastIndex { $0.context.b < context.b }
    queue.items.insert(item, at: earlier.map { $0 + 1 } ?? 0)
    wake(client)
  }

  /// Starts a connection's queue in the next iteration, by when more of its pipeline has arrived.
  func wake(_ client: ClientConnection) {
    guard let queue = queues[client.connection], !queue.isAwake else { return }
    queue.isAwake = true
    if awake.isEmpty {
      cluster.reactor.schedule(after: .zero) { [weak self] in self?.startQueues() }
    }
    awake.append(client.connection)
  }

  /// Drops the commands of a client that is gone, unless they have started.
  func connectionClosed(_ client: ClientConnection) {
    guard let queue = queues.remove(client.connection), !queue.items.isEmpty else { return }
    cluster.reactor.schedule(after: .zero) { [weak self] in
      self?.complete(Array(queue.items), .failed(.notDone(.stopping)))
    }
  }

  func startQueues() {
    if awake.isEmpty { return }
    let connections = awake
    awake = []
    for connection in connections {
      guard let queue = queues[connection], let client = clients[connection] else { continue }
      queue.isAwake = false
      if !queue.isRunning, !queue.items.isEmpty, client.order.directCount == 0 {
        start(queue, of: client)
      }
    }
    cluster.coordinator.flush()
  }

  private func queue(of client: ClientConnection) -> Queue {
    if let queue = queues[client.connection] { return queue }
    let queue = Queue()
    queues.insert(queue, for: client.connection)
    return queue
  }

  private func start(_ queue: Queue, of client: ClientConnection) {
    // A shard's fence prevents this, except for reads after a failover, or if this node was unaware
    // of the cluster's shards. Running the command now would break the order.
    func isOvertaken(_ item: Item) -> Bool {
      guard let shard = item.deferredBy, cluster.configuration.plantedBug != .overtaking else {
        return false
      }
      return client.order.isOvertaken(RequestID(item.context).sequence, in: shard)
    }
    let first = queue.items.removeFirst()
    var (batch, byteCount) = ([first], first.packed.count)
    while first.isPipelinable, batch.count < queue.batchCountMax, let next = queue.items.first,
      next.isPipelinable,
      byteCount + next.packed.count <= Self.batchBytesMax, isOvertaken(next) == isOvertaken(first)
    {
      byteCount += next.packed.count
      batch.append(queue.items.removeFirst())
    }
    queue.isRunning = true
    let mayWait = queue.overdue.map { $0.b < first.context.b } ?? true
    let done = { [self, batch, connection = client.connection] in
      finish(batch, $0, queue, connection)
    }
    if isOvertaken(first) { return done(.timedOut) }
    if batch.count > 1 {
      let commands = batch.map(\.packed)
      client.pipelinesAcrossShards = batch.count > 2 && cluster.coordinator.crossesShards(commands)
      return cluster.coordinator.run(
        pipeline: commands, isDeferred: first.deferredBy != nil, mayWait: mayWait, done)
    }
    client.pipelinesAcrossShards = false
    let late: ([UInt8]) -> Void = { [self] in delegate?.completeLate(first.context, $0.rawSpan) }
    if let shard = first.uploadTarget {
      return cluster.coordinator.submit(first.packed, to: Int(shard), isWrite: true, late: nil) {
        outcome, reply in
        done(outcome == .done ? .executed(reply) : .failed(outcome))
      }
    }
    cluster.coordinator.run(
      first.packed, deferredBy: first.deferredBy.map(Int.init), mayWait: mayWait, late: late, done)
  }

  private func finish(
    _ batch: [Item], _ result: TransactionResult, _ queue: Queue, _ connection: ConnectionID
  ) {
    queue.isRunning = false
    switch result {
    case .rejected where batch.count > 1:
      queue.batchCountMax = batch.count / 2
      queue.items.prepend(contentsOf: batch)
    case .executed, .rejected:
      queue.batchCountMax = min(
        queue.batchCountMax + queue.batchCountMax / 4 + 1, Self.batchCountMax)
      complete(batch, result)
    case .timedOut, .failed:
      queue.overdue = queue.items.last?.context
      complete(batch, result)
    }
    if !queue.items.isEmpty, let client = clients[connection] { wake(client) }
  }

  private func complete(_ batch: [Item], _ result: TransactionResult) {
    if batch.count > 1, case .executed(let replies) = result {
      return delegate?.complete(batch.map(\.context), replies.rawSpan) ?? ()
    }
    let (outcome, reply) = result.completion
    for item in batch { cluster.host.delegate?.completed(item.context, outcome, reply.rawSpan) }
  }
}
