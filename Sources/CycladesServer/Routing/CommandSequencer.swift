import CycladesPlanted
import CycladesReplication
import CycladesStore
import CycladesTransport
import DequeModule

/// Passes commands to the transaction coordinator, in the order of their connection: those with keys
/// of several shards, those that a shard has deferred, and all that follow either in a pipeline.
///
/// A connection's queue starts once none of its commands is in flight to a shard. Consecutive items
/// of a `Pipeline` then run together, and any other command alone.
final class CommandSequencer {
  private typealias Item = CommandQueue.Item

  private let clients: Clients
  private let cluster: ClusterView
  private var queues = ConnectionTable<CommandQueue>()
  private var awake: [ConnectionID] = []
  private lazy var delegate = cluster.host.delegate as? any BatchDelegate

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
    queue.unpack()
    queue.items.append(Item(packed: packed, context: context, uploadTarget: uploadTarget))
    if !queue.isRunning { wake(client) }
  }

  /// The same for a command of a `Pipeline`, which `pack` adds to a run.
  ///
  /// - Parameter shard: the one whose load it adds to, if any.
  @inline(__always)
  func append(
    of client: ClientConnection, in shard: UInt32?, _ pack: (inout CommandQueue.Run) -> Void
  ) {
    let queue = queue(of: client)
    pack(&queue.open)
    queue.sealIfFull()
    if let shard { cluster.rebalancer?.shardLoad?.note(shard, isPinned: true) }
    if !queue.isAwake, !queue.isRunning { wake(client) }
  }

  /// Takes over a command that its shard has deferred.
  func resubmit(_ command: DeferredCommand, _ context: RequestContext) {
    let item = Item(packed: command.packed, context: context, deferredBy: command.shard)
    if context.isInternal {
      return cluster.coordinator.run(item.packed, deferredBy: Int(command.shard)) {
        self.complete([context], $0)
      }
    }
    guard let client = clients[ConnectionID(rawValue: context.a)] else {
      return complete([context], .failed(.notDone(.stopping)))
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
    guard let queue = queues.remove(client.connection) else { return }
    queue.done = nil
    if queue.isEmpty { return }
    queue.unpack()
    cluster.reactor.schedule(after: .zero) { [weak self] in
      self?.complete(queue.items.map(\.context), .failed(.notDone(.stopping)))
    }
  }

  func startQueues() {
    if awake.isEmpty { return }
    let connections = awake
    awake = []
    for connection in connections {
      guard let queue = queues[connection], let client = clients[connection] else { continue }
      queue.isAwake = false
      if !queue.isRunning, !queue.isEmpty, client.order.directCount == 0 {
        start(queue, of: client)
      }
    }
    cluster.coordinator.flush()
  }

  private func queue(of client: ClientConnection) -> CommandQueue {
    if let queue = queues[client.connection] { return queue }
    let queue = CommandQueue()
    // It is made once, and keeps the queue until the connection closes.
    queue.done = { [weak self, connection = client.connection] in
      self?.finishRun(queue, connection, $0, $1)
    }
    queues.insert(queue, for: client.connection)
    return queue
  }

  private func start(_ queue: CommandQueue, of client: ClientConnection) {
    queue.isRunning = true
    if queue.items.isEmpty {
      queue.takeRun()
      client.pipelinesAcrossShards =
        queue.running.pipeline.count > 2 && queue.running.destination == .severalShards
      guard queue.running.isLoneTransaction else { return startRun(queue, isDeferred: false) }
      queue.returnRun()
    }
    let first = queue.items.removeFirst()
    // A shard's fence prevents this, except for reads after a failover, or if this node was unaware
    // of the cluster's shards. Running the command now would break the order.
    func isOvertaken(_ item: Item) -> Bool {
      guard let shard = item.deferredBy, !planted("overtaking") else {
        return false
      }
      return client.order.isOvertaken(RequestID(item.context).sequence, in: shard)
    }
    let done = { [self, connection = client.connection] (result: TransactionResult) in
      complete([first.context], result)
      finish(queue, connection, result)
    }
    if isOvertaken(first) { return done(.timedOut) }
    if !queue.items.isEmpty, let firstTraits = traits(of: first, client) {
      func append(_ item: Item, _ traits: Pipeline.Traits) {
        queue.running.append(item.packed, item.source, item.context, traits, to: .severalShards)
      }
      append(first, firstTraits)
      while !queue.isFull(queue.running), let next = queue.items.first, !isOvertaken(next),
        let traits = traits(of: next, client)
      {
        append(queue.items.removeFirst(), traits)
      }
      if queue.running.pipeline.count > 1 {
        return startRun(queue, isDeferred: first.deferredBy != nil)
      }
      queue.running.removeAll()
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
      first.source.map { ScriptContext.adding($0.bytes, to: first.packed) } ?? first.packed,
      deferredBy: first.deferredBy.map(Int.init), mayWait: queue.mayWait(first.context), late: late,
      done)
  }

  /// `nil` if an item must run alone.
  private func traits(of item: Item, _ client: ClientConnection) -> Pipeline.Traits? {
    let packed = item.packed
    guard item.uploadTarget == nil, let traits = cluster.coordinator.traits(of: packed.rawSpan)
    else { return nil }
    return !traits.hasScripts || item.wasInRun && client.pipelinesScripts ? traits : nil
  }

  private func startRun(_ queue: CommandQueue, isDeferred: Bool) {
    // A copy, because the completion may run at once and change the queue.
    let pipeline = queue.running.pipeline
    cluster.coordinator.run(
      pipeline, isDeferred: isDeferred, mayWait: queue.mayWait(queue.running.contexts[0]),
      queue.done!)
  }

  private func finishRun(
    _ queue: CommandQueue, _ connection: ConnectionID, _ result: TransactionResult,
    _ range: Range<Int>
  ) {
    switch result {
    case .executed(let replies):
      delegate?.complete(queue.running.contexts, replies.rawSpan.extracting(range))
    case .rejected(let reply):
      guard let client = clients[connection] else {
        return complete(queue.running.contexts, .failed(.notDone(.stopping)))
      }
      // Without a reply, it was only too long.
      if queue.running.pipeline.traits.hasScripts, !reply.isEmpty {
        client.pipelinesScripts = false
      }
      queue.countMax = queue.running.pipeline.count / 2
      queue.returnRun()
    case .timedOut, .failed: complete(queue.running.contexts, result)
    }
    queue.running.removeAll()
    finish(queue, connection, result)
  }

  private func finish(
    _ queue: CommandQueue, _ connection: ConnectionID, _ result: TransactionResult
  ) {
    queue.isRunning = false
    switch result {
    case .executed:
      queue.countMax = min(queue.countMax + queue.countMax / 4 + 1, CommandQueue.countMax)
    case .rejected: break
    case .timedOut, .failed: queue.overdue = queue.last
    }
    if !queue.isEmpty, let client = clients[connection] { wake(client) }
  }

  private func complete(_ contexts: [RequestContext], _ result: TransactionResult) {
    let (outcome, reply) = result.completion
    for context in contexts { cluster.host.delegate?.completed(context, outcome, reply.rawSpan) }
  }
}
