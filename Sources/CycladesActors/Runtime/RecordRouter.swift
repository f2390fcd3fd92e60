import CycladesReplicated
import CycladesState
import CycladesTransport

/// Passes the records that arrive at a reactor to its leaders and callers, or to the reactor that has
/// their shard.
final class RecordRouter: ShardObserver {
  let runtime: ActorRuntime
  /// A 32-bit node and a field for each frame. They wait for the host's callbacks to end.
  private var arrived = Reply()
  /// Empty, and kept for its capacity.
  private var spareFrames = Reply()

  init(_ runtime: ActorRuntime) { self.runtime = runtime }

  var hasFrames: Bool { arrived.byteCount > 0 }

  func eventsChanged(in shard: UInt32) { runtime.leader(of: shard)?.eventsChanged() }

  func outdatedTypes(in shard: UInt32) -> [String]? { runtime.outdatedStates?.types(in: shard) }

  func received(_ frame: RawSpan, from node: NodeID) {
    arrived.append(littleEndian: node.rawValue)
    arrived.append(sized: frame)
    runtime.scheduleFlush()
  }

  func receiveFrames() {
    swap(&arrived, &spareFrames)
    do {
      let bytes = spareFrames.bytes
      var input = ByteReader(bytes.rawSpan)
      while let sender = input.read(UInt32.self) {
        receive(try! input.fieldSpan(), from: NodeID(sender))
      }
    }
    spareFrames.removeAll()
  }

  /// Handles a frame up to its first unknown record. Other reactors get their shares as frames.
  func receive(_ frame: RawSpan, from sender: NodeID) {
    guard runtime.workers != nil else { return }
    var input = ByteReader(frame)
    var shares: [Int: [UInt8]] = [:]
    while case let start = input.offset, let shard = input.read(UInt32.self),
      shard < runtime.options.shards, let kind = input.read(UInt8.self)
    {
      var owner = runtime.owner(of: shard)
      if kind == CallRecord.kind {
        guard let call = try? CallRecord(from: &input) else { break }
        if owner == runtime.index {
          receive(call, frame.extracting(start..<input.offset), about: shard, from: sender)
        }
      } else {
        guard let message = try? NodeMessage(kind: kind, from: &input) else { break }
        if let id = message.answeredCall {
          owner = OutgoingCalls.reactor(of: id) % runtime.siblings.count
        }
        if owner == runtime.index { receive(message, about: shard, from: sender) }
      }
      if owner != runtime.index {
        shares[owner, default: []].append(copying: frame.extracting(start..<input.offset))
      }
    }
    for (owner, share) in shares {
      runtime.siblings[owner].post { $0.router.received(share.rawSpan, from: sender) }
    }
  }

  private func receive(
    _ call: borrowing CallRecord, _ bytes: RawSpan, about shard: UInt32, from sender: NodeID
  ) {
    if let leader = runtime.leader(of: shard) {
      guard call.isForShard else { return leader.accept(call, from: sender) }
      return ShardRequests.serve(call, from: sender, at: leader, runtime)
    }
    if let term = runtime.term(of: shard) { return term.postpone(bytes, call.id, from: sender) }
    runtime.send(
      .redirect(call.id, leader: runtime.access.knownLeader(of: shard), isVoid: true), about: shard,
      to: sender)
  }

  private func receive(_ message: NodeMessage, about shard: UInt32, from sender: NodeID) {
    switch message {
    case .answer(let id, let result, let isFinal):
      runtime.calls.answered(id, in: shard, result, isFinal: isFinal)
    case .redirect(let id, let leader, let isVoid):
      runtime.calls.redirected(id, in: shard, by: sender, to: leader, isVoid: isVoid)
    case .inquiry(let id):
      let isPending = runtime.term(of: shard)?.has(id) == true
      runtime.send(
        isPending ? .pending(id) : .redirect(id, leader: nil, isVoid: false), about: shard,
        to: sender)
    case .pending(let id): runtime.calls.confirmed(id, in: shard, by: sender)
    case .recount(let id): runtime.outdatedStates?.requestCount(id, of: shard)
    case .memory(let isFull): runtime.memory?.note(sender, isFull: isFull, at: runtime.reactor.now)
    case .alarm(let number, let isRaised):
      guard let alarm = StorageBudget.Alarm(rawValue: number) else { return }
      runtime.budget.alarms.note(alarm, of: sender, isRaised: isRaised, at: runtime.reactor.now)
    case .probe(let path, let turn):
      if let leader = runtime.leader(of: shard) {
        return DeadlockProbe(path: path, run: turn).arrive(at: leader, runtime)
      }
      if sender == runtime.node, let target = runtime.calls.route(to: shard), target != runtime.node
      {
        runtime.send(message, about: shard, to: target)
      }
    case .feeds(let actor, let bottleneck):
      for sibling in runtime.siblings {
        sibling.post { $0.backpressure.noteThat(actor, feeds: bottleneck) }
      }
    case .callFed(let actor, let bottleneck):
      runtime.leader(of: shard)?.scheduler.runningMethod(of: actor)?.work.bottleneck = bottleneck
    }
  }
}
