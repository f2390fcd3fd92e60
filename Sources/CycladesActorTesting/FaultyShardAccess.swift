import CycladesActors
import CycladesPaxos
import CycladesReplicated
import CycladesReplication
import CycladesTransport

/// Refuses writes, as a shard without a quorum or with a full disk does, delays them, as an overloaded
/// node does, and keeps a node from leading actors while an old log is written.
final class FaultyShardAccess: ShardAccess {
  private let base: any ShardAccess<ActorShard>
  private let refusesWrite: (UInt32) -> Bool
  private let writeDelay: () -> Duration?
  private let mayLead: () -> Bool

  init(
    _ base: any ShardAccess<ActorShard>, refusesWrite: @escaping (UInt32) -> Bool,
    writeDelay: @escaping () -> Duration?, mayLead: @escaping () -> Bool
  ) {
    self.base = base
    self.refusesWrite = refusesWrite
    self.writeDelay = writeDelay
    self.mayLead = mayLead
  }

  func write(_ command: [UInt8], to shard: UInt32, _ completion: @escaping Completion) {
    if let delay = writeDelay() {
      reactor.schedule(after: delay) { [base] in base.write(command, to: shard, completion) }
      return
    }
    guard refusesWrite(shard) else { return base.write(command, to: shard, completion) }
    // Meanwhile the leader goes on.
    reactor.schedule(after: .milliseconds(reactor.random() % 20)) {
      completion(.failure(ReplicationError(.notDone, "the shard refuses writes")))
    }
  }

  var reactor: Reactor { base.reactor }
  var node: NodeID { base.node }
  var reachableNodes: [NodeID] { base.reachableNodes }
  var observer: (any ShardObserver)? {
    get { base.observer }
    set { base.observer = newValue }
  }

  var lowestDeclaredVersion: Int? { base.lowestDeclaredVersion }

  var usesLatestFormats: Bool { base.usesLatestFormats }
  var runStatus: RunStatus { base.runStatus }
  var layout: KnownLayout { base.layout }
  var isForking: Bool { base.isForking }
  var isCalm: Bool { base.isCalm }
  func request(_ request: LayoutRequest) { base.request(request) }
  func address(of node: NodeID) -> String? { base.address(of: node) }
  func sendWindow(to node: NodeID) -> Int { base.sendWindow(to: node) }
  func runCounters(of shard: UInt32) -> RunCounters { base.runCounters(of: shard) }
  func isTransferring(shard: UInt32) -> Bool { base.isTransferring(shard: shard) }
  func holdAppVersion(_ isHeld: Bool) { base.holdAppVersion(isHeld) }
  func leader(of shard: UInt32) -> NodeID? { base.leader(of: shard) }
  func knownLeader(of shard: UInt32) -> NodeID? { base.knownLeader(of: shard) }
  func term(of shard: UInt32) -> UInt64? { mayLead() ? base.term(of: shard) : nil }
  func machine(of shard: UInt32) -> TypedMachine<ActorShard>? { base.machine(of: shard) }
  func send(_ message: [UInt8], to node: NodeID) { base.send(message, to: node) }
  func confirmRead(of shard: UInt32, _ completion: @escaping Completion) {
    base.confirmRead(of: shard, completion)
  }
}
