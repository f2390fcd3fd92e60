import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Synchronization

/// One reactor's access to all shards of a node with several reactors.
///
/// Each reactor has the clients that the kernel gave it, and every `count`-th shard with its log,
/// replica and table. Commands for another reactor's shards are sent in one batch at the end of the
/// event loop iteration, and so are the replies:
///
/// ```
///   reactor 0   client -> command --+                      +--> reply, in order
///                                   | CrossReactorBatch    | CrossReactorBatch
///   reactor 1                       +--> host -> complete -+
/// ```
///
/// Only the mailboxes synchronize, once per iteration, apart from a few atomic totals. A reactor
/// never reads another's state: it is sent what it needs to know.
final class SharedHost {
  /// The host of this reactor's shards.
  let host: ReplicaHost
  let share: HostShare
  /// Receives the outcomes for this reactor's clients.
  var delegate: (any ReplicaHostDelegate)? {
    didSet { batchDelegate = delegate as? any BatchDelegate }
  }
  private var batchDelegate: (any BatchDelegate)?

  /// All reactors of the node, this one included.
  private let reactors: [StoreReactor]
  private var mailboxes: [Mailbox?]
  var outgoing: [CrossReactorBatch]

  /// The state of a shard that its reactor shares with the others.
  struct ShardState: Sendable, Equatable {
    /// Its leader, as far as its reactor knows.
    var leader: NodeID?
    /// Whether that reactor has a replica.
    var isHeld = false
  }

  /// By group: the state last received for other reactors' groups, and last sent for this one's.
  private var states: [ShardState] = []
  /// A copy of the cluster map, whose group lives on one of the reactors.
  private var map: ClusterMap?
  private var publishedAt: Instant?
  private var drainedCount = 0
  private var whenAllDrained: (() -> Void)?

  private static let stateInterval = Duration.milliseconds(100)

  init(_ host: ReplicaHost, _ reactors: [StoreReactor]) {
    self.host = host
    self.reactors = reactors
    share = host.configuration.share
    mailboxes = Array(repeating: nil, count: reactors.count)
    outgoing = Array(repeating: CrossReactorBatch(), count: reactors.count)
    host.delegate = self
    host.siblings = self
  }

  /// Breaks the reference cycles.
  func release() {
    host.delegate = nil
    host.siblings = nil
    delegate = nil
    whenAllDrained = nil
  }

  /// Whether any reactor of this node has a replica of a shard.
  func isHeld(_ group: UInt32) -> Bool {
    share.has(group) ? host.machine(of: group) != nil : self[group].isHeld
  }

  // MARK: - The other reactors

  /// Runs `body` on another reactor, after all earlier calls to it.
  func tell(_ reactor: Int, _ body: @escaping @Sendable (StoreNode) -> Void) {
    precondition(reactor != share.index, "a reactor sends no calls to itself")
    outgoing[reactor].calls.append(body)
  }

  func tellOthers(_ body: @escaping @Sendable (StoreNode) -> Void) {
    for reactor in reactors.indices where reactor != share.index { tell(reactor, body) }
  }

  /// Runs `question` on another reactor, and `receive` here in a later iteration.
  func ask<Answer: Sendable>(
    _ reactor: Int, _ question: @escaping @Sendable (StoreNode) -> Answer,
    _ receive: @escaping (Answer) -> Void
  ) {
    let receiver = Receiver(receive)
    let index = share.index
    tell(reactor) { node in
      let answer = question(node)
      node.siblings?.tell(index) { _ in receiver.take()?(answer) }
    }
  }

  /// Like `ask`, of all other reactors; the answers are in the order of the reactors.
  func askOthers<Answer: Sendable>(
    _ question: @escaping @Sendable (StoreNode) -> Answer, _ receive: @escaping ([Answer]) -> Void
  ) {
    var answers: [Int: Answer] = [:]
    for reactor in reactors.indices where reactor != share.index {
      ask(reactor, question) { [count = reactors.count - 1] answer in
        answers[reactor] = answer
        if answers.count == count { receive(answers.keys.sorted().map { answers[$0]! }) }
      }
    }
  }

  private func send() {
    for reactor in reactors.indices where !outgoing[reactor].isEmpty {
      // A reactor that has not started yet gets its batch later.
      guard let mailbox = mailboxes[reactor] ?? reactors[reactor].mailbox else { continue }
      mailboxes[reactor] = mailbox
      let (batch, receiver, sender) = (outgoing[reactor], reactors[reactor], share.index)
      outgoing[reactor] = CrossReactorBatch()
      mailbox.post { receiver.node?.siblings?.received(batch, from: sender, receiver.node!) }
    }
  }

  private func received(_ batch: CrossReactorBatch, from sender: Int, _ node: StoreNode) {
    for call in batch.calls { call(node) }
    batch.commands.submit(to: host, from: sender)
    let answers = batch.completions
    if !answers.contexts.isEmpty {
      batchDelegate?.complete(answers.contexts, answers.replies.rawSpan)
    }
    for (context, outcome) in answers.failures {
      delegate?.completed(context, outcome, RawSpan())
    }
    for (context, reply) in answers.late { batchDelegate?.completeLate(context, reply.rawSpan) }
  }

  // MARK: - Shard state

  /// Sends the other reactors the changes of this one's shards and of the map.
  private func publishStates() {
    var changes: [(group: UInt32, state: ShardState)] = []
    for group in 0..<UInt32(host.groupCount) where share.has(group) {
      let now = ShardState(leader: host.leader(of: group), isHeld: isHeld(group))
      if now == self[group] { continue }
      self[group] = now
      changes.append((group, now))
    }
    if !changes.isEmpty { tellOthers { [changes] in $0.siblings?.adopt(changes) } }
    guard let map = host.machine(of: mapGroup) as? ClusterMap, map != self.map else { return }
    self.map = map
    tellOthers { $0.siblings?.map = map }
  }

  private var mapGroup: UInt32 { UInt32(host.configuration.groups.count - 1) }

  private subscript(group: UInt32) -> ShardState {
    get { group < states.count ? states[Int(group)] : ShardState() }
    set {
      while states.count <= group { states.append(ShardState()) }
      states[Int(group)] = newValue
    }
  }

  private func adopt(_ changes: [(group: UInt32, state: ShardState)]) {
    for (group, state) in changes {
      self[group] = state
      delegate?.leadershipChanged(group)
    }
  }

  // MARK: - Totals

  /// The bytes of keys and values and the evictable keys on all reactors, given those on this one.
  func totals(usedBytes: Int, evictableCount: Int) -> (usedBytes: Int, evictableCount: Int) {
    // In this order, so that no reactor sees the bytes of new keys and takes them for unevictable.
    reactors[share.index].evictableCount.store(evictableCount, ordering: .relaxed)
    reactors[share.index].usedBytes.store(usedBytes, ordering: .releasing)
    return (
      reactors.reduce(0) { $0 + $1.usedBytes.load(ordering: .acquiring) },
      reactors.reduce(0) { $0 + $1.evictableCount.load(ordering: .relaxed) }
    )
  }

  /// Clients on all reactors.
  var clientCount: Int { reactors.reduce(0) { $0 + $1.clientCount.load(ordering: .relaxed) } }

  /// Publishes the number of clients on this reactor.
  func noteClients(_ count: Int) {
    reactors[share.index].clientCount.store(count, ordering: .relaxed)
  }

  // MARK: - Drain

  /// Reports that this reactor has no more clients. Calls `done` when no reactor has any, because
  /// until then they need its shards.
  func drained(_ done: @escaping () -> Void) {
    whenAllDrained = done
    tellOthers { $0.siblings?.noteDrained() }
    noteDrained()
  }

  private func noteDrained() {
    drainedCount += 1
    if drainedCount == reactors.count { whenAllDrained?() }
  }
}

// MARK: - As a host

extension SharedHost: RebalancerHost {
  func start() throws {
    try host.start()
    // After the host's observer, so that replies from the end of an iteration leave in the same
    // one.
    host.reactor.addTurnObserver(self)
    tellOthers { [activity = host.activity] in $0.siblings?.host.addSibling(activity) }
  }

  var announcement: [UInt8] {
    get { host.announcement }
    set { host.announcement = newValue }
  }

  func handOver(_ done: @escaping () -> Void) { host.handOver(done) }

  func stop() { host.stop() }

  func shard(_ group: UInt32) -> StoreShard? { host.shard(group) }

  func machine(of group: UInt32) -> (any StateMachine)? {
    group == mapGroup && !share.has(group) ? map : host.machine(of: group)
  }

  func leader(of group: UInt32) -> NodeID? {
    share.has(group) ? host.leader(of: group) : self[group].leader
  }

  /// For other reactors' groups this has only the initial configuration.
  var groups: [GroupStatus] { host.groups }

  var held: [Int] { host.held }

  var heldGroups: [GroupStatus] { host.heldGroups }

  var replicaHost: ReplicaHost? { host }

  var peers: [PeerStatus] { host.peers }
  func peer(_ node: NodeID) -> PeerStatus? { host.peer(node) }
  var connectedPeers: [NodeID] { host.connectedPeers }

  func isStalled(_ node: NodeID) -> Bool { host.isStalled(node) }

  /// The log of this reactor only.
  var logStatus: LogStatus { host.logStatus }
  var diskPressure: DiskPressure { host.diskPressure }

  var time: UInt64 { host.time }

  var clockErrors: [NodeID: Int] { host.clockErrors }

  func write(_ group: UInt32, _ context: RequestContext, _ command: RawSpan) {
    if share.has(group) { return host.write(group, context, command) }
    outgoing[share.owner(of: group)].commands.append(group, context, isWrite: true, command)
  }

  func read(_ group: UInt32, _ context: RequestContext, _ query: RawSpan) {
    if share.has(group) { return host.read(group, context, query) }
    outgoing[share.owner(of: group)].commands.append(group, context, isWrite: false, query)
  }

  /// To the other nodes, and to the other reactors of this one.
  func notify(_ notice: RawSpan) {
    host.notify(notice)
    passOn(notice, from: host.configuration.node)
  }

  func notify(_ notice: RawSpan, to peer: NodeID) { host.notify(notice, to: peer) }

  func remind(_ notice: RawSpan) {
    host.remind(notice)
    passOn(notice, from: host.configuration.node)
  }

  func stream(_ notice: RawSpan, to isWanted: (NodeID) -> Bool) {
    host.stream(notice, to: isWanted)
    passOn(notice, from: host.configuration.node)
  }

  func isBacklogged(_ peer: NodeID) -> Bool { host.isBacklogged(peer) }

  var hasBacklog: Bool { host.hasBacklog }

  private func passOn(_ notice: RawSpan, from node: NodeID) {
    let bytes = [UInt8](copying: notice)
    tellOthers { $0.siblings?.delegate?.noticed(bytes.rawSpan, from: node) }
  }

  func setPeer(_ peer: NodeID, _ address: SocketAddress) { host.setPeer(peer, address) }

  func suggest(_ address: SocketAddress, for peer: NodeID) { host.suggest(address, for: peer) }

  func propose(members: [Member], of group: UInt32) throws(ReplicationError) {
    try host.propose(members: members, of: group)
  }

  func transferLeadership(of group: UInt32, to node: NodeID) throws(ReplicationError) {
    try host.transferLeadership(of: group, to: node)
  }

  func favour(_ node: NodeID?, for group: UInt32) { host.favour(node, for: group) }

  var origin: UInt64? { host.origin }

  func canAgreeOnOrigin(with nodes: [NodeID]) -> Bool { host.canAgreeOnOrigin(with: nodes) }

  func keep(origin: UInt64) { host.keep(origin: origin) }
}

extension SharedHost: BatchDelegate {
  /// Splits a batch into runs of commands from the same reactor, and completes each there.
  func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    var runs: [(contexts: Range<Int>, bytes: Range<Int>)] = []
    var (index, offset) = (0, 0)
    _ = SizedItems.forEach(replies) { reply in
      let end = offset + 4 + reply.byteCount
      if index > 0, contexts[index].reactor == contexts[index - 1].reactor {
        runs[runs.count - 1] = (
          runs[runs.count - 1].contexts.lowerBound..<index + 1,
          runs[runs.count - 1].bytes.lowerBound..<end
        )
      } else {
        runs.append((index..<index + 1, offset..<end))
      }
      (index, offset) = (index + 1, end)
    }
    for run in runs {
      let replies = replies.extracting(run.bytes)
      if let reactor = contexts[run.contexts.lowerBound].reactor {
        outgoing[reactor].completions.append(contexts[run.contexts], replies)
      } else {
        batchDelegate?.complete(
          run.contexts.count == contexts.count ? contexts : Array(contexts[run.contexts]), replies)
      }
    }
  }

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    if let reactor = context.reactor {
      outgoing[reactor].completions.append(context, outcome, reply)
    } else {
      delegate?.completed(context, outcome, reply)
    }
  }

  func completeLate(_ context: RequestContext, _ reply: RawSpan) {
    if let reactor = context.reactor {
      outgoing[reactor].completions.completeLate(context, reply)
    } else {
      batchDelegate?.completeLate(context, reply)
    }
  }

  func leadershipChanged(_ group: UInt32) {
    publishedAt = nil
    delegate?.leadershipChanged(group)
  }

  func noticed(_ notice: RawSpan, from peer: NodeID) {
    delegate?.noticed(notice, from: peer)
    passOn(notice, from: peer)
  }

  /// A failed log stops all reactors of the node.
  func failed(_ error: ReplicationError) {
    tellOthers { $0.failed(error) }
    delegate?.failed(error)
  }
}

extension SharedHost: TurnObserver {
  func turnEnding() {
    let now = host.reactor.now
    if publishedAt.map({ now - $0 >= Self.stateInterval }) ?? true {
      publishedAt = now
      publishStates()
    }
    // Other reactors' commands may have written keys that blocked clients wait for.
    if outgoing.contains(where: { !$0.completions.isEmpty }) {
      reactors[share.index].node?.shardsMayHaveChanged()
    }
    send()
  }
}

extension SharedHost: SiblingHosts {
  func pass(_ frame: Bytes, from peer: NodeID, incarnation: UInt64, to reactor: Int) {
    let bytes = [UInt8](copying: frame.span)
    tell(reactor) {
      $0.siblings?.host.received(bytes, passedOnFrom: peer, incarnation: incarnation)
    }
  }

  func introduce(_ hello: PeerHello) {
    tellOthers { $0.siblings?.host.introduced(by: hello) }
  }

  func totals(snapshotBytes: Int, logBytes: Int) -> (snapshotBytes: Int, logBytes: Int) {
    reactors[share.index].snapshotBytes.store(snapshotBytes, ordering: .relaxed)
    reactors[share.index].logBytes.store(logBytes, ordering: .relaxed)
    return (
      reactors.reduce(0) { $0 + $1.snapshotBytes.load(ordering: .relaxed) },
      reactors.reduce(0) { $0 + $1.logBytes.load(ordering: .relaxed) }
    )
  }
}
