import CycladesPaxos
import CycladesPlanted
import CycladesReplication
import CycladesState
import CycladesTransport

/// Gives closures a linearizable view of any shard: this node's replica if it has one, and
/// otherwise a copy of the leader's state.
///
/// A shard has one batch of reads in flight. Reads that arrive meanwhile form the next, because the
/// state that this one sees may be older than they are.
final class ShardReader<State: ReplicatedState> {
  /// Gets a `StateView` of the local replica, which it must not keep, or a `FetchedState`.
  typealias Read = (Result<AnyObject, ReplicationError>) -> Void

  private let client: GroupClient
  /// By shard, the batch that waits for the local replica.
  private var local: [UInt32: (startedAt: Instant, reads: [Read])] = [:]
  /// The next batch of each shard that has one in flight.
  private var queued: [[Read]?]

  init(_ client: GroupClient) {
    self.client = client
    queued = Array(repeating: nil, count: client.settings.shards)
  }

  func read(_ shard: UInt32, _ read: @escaping Read) {
    if queued[Int(shard)]?.append(read) == nil { begin([read], shard) }
  }

  /// Fetches the state for reads that the local replica is slow to answer. It may be catching up,
  /// or have been removed from its group without knowing it.
  func retryStalledReads() {
    let host = client.host
    let patience = Duration.nanoseconds(2 * host.configuration.timing.electionTimeout)
    let stalled = local.filter { host.reactor.now - $1.startedAt > patience }
    for (shard, batch) in stalled.sorted(by: { $0.key < $1.key }) {
      local[shard] = nil
      fetch(shard, for: batch.reads)
    }
  }

  private func begin(_ reads: [Read], _ shard: UInt32) {
    queued[Int(shard)] = []
    guard votes(in: shard) else { return fetch(shard, for: reads) }
    if planted("staleLocalRead") {
      return end(reads, shard, view(of: shard))
    }
    let startedAt = client.host.reactor.now
    local[shard] = (startedAt, reads)
    client.confirmLocalRead(of: shard) { [self] result in
      // After a stall, a later batch may have taken its place.
      guard local[shard]?.startedAt == startedAt else { return }
      local[shard] = nil
      end(reads, shard, result.flatMap { _ in view(of: shard) })
    }
  }

  private func view(of shard: UInt32) -> Result<AnyObject, ReplicationError> {
    let machine = client.host.machine(of: shard) as? TypedMachine<State>
    return machine?.view.map { .success($0) } ?? .failure(.stopped(by: machine?.failure))
  }

  private func votes(in shard: UInt32) -> Bool {
    let status = client.host.status(of: shard)
    let members = (status.nextMembership ?? status.membership)?.members ?? []
    return members.contains { $0.id == client.host.configuration.node && $0.kind.votes }
  }

  private func fetch(_ shard: UInt32, for reads: [Read]) {
    client.ask(.state, of: shard) { [self] bytes in
      var reads = reads
      if planted("readJoinsBatch") {
        reads += queued[Int(shard)].take() ?? []
      }
      end(reads, shard, bytes.map { FetchedState<State>($0) })
    }
  }

  private func end(_ reads: [Read], _ shard: UInt32, _ result: Result<AnyObject, ReplicationError>)
  {
    if let next = queued[Int(shard)].take(), !next.isEmpty { begin(next, shard) }
    for read in reads { read(result) }
  }
}
