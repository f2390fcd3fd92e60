import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport
import Synchronization

/// A shard's state as its leader sent it. The first reader decodes it, off the reactor's thread.
final class FetchedState<State: ReplicatedState>: Sendable {
  private let bytes: [UInt8]
  private let decoded = Mutex<State?>(nil)

  init(_ bytes: [UInt8]) { self.bytes = bytes }

  func state() throws(StateCodingError) -> State {
    try decoded.withLock { decoded throws(StateCodingError) in
      if decoded == nil { decoded = try State.stateCodec.decodeKnownFields(bytes) }
      return decoded!
    }
  }
}

/// Gives closures a linearizable view of any shard: this node's replica if it has one, and
/// otherwise a copy of the leader's state.
///
/// A shard has one batch of reads in flight. Reads that arrive meanwhile form the next, because the
/// state that this one sees may be older than they are.
final class ShardReader<State: ReplicatedState> {
  /// Gets the copy, or `nil` if the closure has run on the local replica.
  typealias Completion = (Result<FetchedState<State>?, ReplicationError>) -> Void
  private typealias Read = (body: (State) -> Void, completion: Completion)

  private let client: GroupClient
  /// By ticket, the batches that wait for a local replica.
  private var local: [UInt64: (shard: UInt32, startedAt: Instant, reads: [Read])] = [:]
  private var nextTicket: UInt64 = 0
  /// The next batch of each shard that has one in flight.
  private var queued: [UInt32: [Read]] = [:]

  init(_ client: GroupClient) { self.client = client }

  func read(_ shard: UInt32, _ body: @escaping (State) -> Void, _ completion: @escaping Completion)
  {
    if queued[shard]?.append((body, completion)) == nil { begin([(body, completion)], shard) }
  }

  /// Called by the machine that answers a ticket, just before its batch completes.
  func runClosures(_ ticket: UInt64, on state: State) {
    for read in local[ticket]?.reads ?? [] { read.body(state) }
  }

  /// Fetches the state for reads that the local replica is slow to answer. It may be catching up,
  /// or have been removed from its group without knowing it.
  func retryStalledReads() {
    let host = client.host
    let patience = Duration.nanoseconds(2 * host.configuration.timing.electionTimeout)
    let stalled = local.filter { host.reactor.now - $1.startedAt > patience }
    for (ticket, batch) in stalled.sorted(by: { $0.key < $1.key }) {
      local[ticket] = nil
      fetch(batch.shard, for: batch.reads)
    }
  }

  private func begin(_ reads: [Read], _ shard: UInt32) {
    queued[shard] = []
    guard votes(in: shard) else { return fetch(shard, for: reads) }
    if client.host.configuration.plantedBug == .staleLocalRead,
      let machine = client.host.machine(of: shard) as? ShardMachine<State>
    {
      for read in reads { read.body(machine.typed.state) }
      return end(reads, shard, .success(nil))
    }
    nextTicket += 1
    let ticket = nextTicket
    local[ticket] = (shard, client.host.reactor.now, reads)
    client.run(ticket: ticket, in: shard) { [self] result in
      if local.removeValue(forKey: ticket) != nil { end(reads, shard, result.map { _ in nil }) }
    }
  }

  private func votes(in shard: UInt32) -> Bool {
    let status = client.host.status(of: shard)
    let members = (status.nextMembership ?? status.membership)?.members ?? []
    return members.contains { $0.id == client.host.configuration.node && $0.kind.votes }
  }

  private func fetch(_ shard: UInt32, for reads: [Read]) {
    client.ask(.state, of: shard) { [self] in end(reads, shard, $0.map(FetchedState.init)) }
  }

  private func end(
    _ reads: [Read], _ shard: UInt32, _ result: Result<FetchedState<State>?, ReplicationError>
  ) {
    if client.host.configuration.plantedBug == .readJoinsBatch, case .success(.some) = result {
      for read in queued.removeValue(forKey: shard) ?? [] { read.completion(result) }
    }
    if let next = queued.removeValue(forKey: shard), !next.isEmpty { begin(next, shard) }
    for read in reads { read.completion(result) }
  }
}
