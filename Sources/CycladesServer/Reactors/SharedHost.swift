import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Synchronization

/// All shards of a node that runs several reactors, as one of them sees them.
///
/// Each reactor has clients, whichever the kernel gave it, and every `count`-th shard, with log, replica
/// and table. What its clients ask of another reactor's shards is handed over at the end of the turn, all
/// of it at once, and so are the answers:
///
/// ```
///   reactor 0   client -> command ----------------+                    +--> reply, in order
///                                        one CrossReactorBatch |                    | one CrossReactorBatch
///   reactor 1                                     +--> host -> answer -+
/// ```
///
/// There is no lock and no atomic but those of the mailboxes, once a turn. Nothing that lives on one
/// reactor is looked at by another: what one has to know of another's shards, it is told.
final class SharedHost {
  /// Has the shards of this reactor.
  let host: ReplicaHost
  let share: HostShare
  /// Told of the outcomes for this reactor's clients.
  var delegate: (any ReplicaHostDelegate)? {
    didSet { batchDelegate = delegate as? any BatchDelegate }
  }
  private var batchDelegate: (any BatchDelegate)?

  /// All reactors of the node, this one included.
  private let reactors: [StoreReactor]
  private var mailboxes: [Mailbox?]
  var outgoing: [CrossReactorBatch]

  /// What is known of a shard beside where it is.
  struct ShardNews: Sendable, Equatable {
    /// The node that leads it, as far as the reactor knows that has the shard.
    var leader: NodeID?
    /// Whether that reactor holds a copy.
    var isHeld = false
  }

  /// By group: of the other reactors' groups what they told; of the own ones what they were told.
  private var news: [ShardNews]
  /// The map of the cluster, which is a group of one of the reactors.
  private var map: ClusterMap?
  private var lookedAt: Instant?
  private var drainedCount = 0
  private var whenAllDrained: (() -> Void)?

  private static let newsInterval = Duration.milliseconds(100)

  init(_ host: ReplicaHost, _ reactors: [StoreReactor]) {
    self.host = host
    self.reactors = reactors
    share = host.configuration.share
    mailboxes = Array(repeating: nil, count: reactors.count)
    outgoing = Array(repeating: CrossReactorBatch(), count: reactors.count)
    news = Array(repeating: ShardNews(), count: host.configuration.groups.count)
    host.delegate = self
    host.siblings = self
  }

  /// Lets go of what refers back.
  func release() {
    host.delegate = nil
    host.siblings = nil
    delegate = nil
    whenAllDrained = nil
  }

  /// Whether this node has a copy of a shard that can be waited for.
  func isHeld(_ group: UInt32) -> Bool {
    share.has(group) ? host.machine(of: group) != nil : news[Int(group)].isHeld
  }

  // MARK: - The other reactors

  /// Has another reactor do something, after everything it was told before.
  func tell(_ reactor: Int, _ body: @escaping @Sendable (StoreNode) -> Void) {
    precondition(reactor != share.index, "a reactor does not write to itself")
    outgoing[reactor].calls.append(body)
  }

  func tellOthers(_ body: @escaping @Sendable (StoreNode) -> Void) {
    for reactor in reactors.indices where reactor != share.index { tell(reactor, body) }
  }

  /// Has another reactor answer something; `receive` is called in a later turn.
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

  /// As `ask`, of all others: their answers in the order of the reactors.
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
      // One that has not started yet gets its batch when it has.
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
    for (context, reply) in answers.settled { batchDelegate?.completeLate(context, reply.rawSpan) }
  }

  // MARK: - News

  /// Tells the others what has changed in what they cannot see.
  private func tellNews() {
    var changes: [(group: UInt32, news: ShardNews)] = []
    for group in news.indices.map(UInt32.init) where share.has(group) {
      let now = ShardNews(leader: host.leader(of: group), isHeld: isHeld(group))
      if now == news[Int(group)] { continue }
      news[Int(group)] = now
      changes.append((group, now))
    }
    if !changes.isEmpty { tellOthers { [changes] in $0.siblings?.heard(changes) } }
    guard let map = host.machine(of: mapGroup) as? ClusterMap, map != self.map else { return }
    self.map = map
    tellOthers { $0.siblings?.map = map }
  }

  private var mapGroup: UInt32 { UInt32(news.count - 1) }

  private func heard(_ changes: [(group: UInt32, news: ShardNews)]) {
    for (group, news) in changes {
      self.news[Int(group)] = news
      delegate?.leadershipChanged(group)
    }
  }

  // MARK: - Totals

  /// Bytes of keys and values on all reactors; `own` of them here.
  func totalBytes(own: Int) -> Int {
    reactors[share.index].usedBytes.store(own, ordering: .relaxed)
    return reactors.reduce(0) { $0 + $1.usedBytes.load(ordering: .relaxed) }
  }

  /// Clients on all reactors.
  var clientCount: Int { reactors.reduce(0) { $0 + $1.clientCount.load(ordering: .relaxed) } }

  /// Notes how many of them are here.
  func noteClients(_ count: Int) {
    reactors[share.index].clientCount.store(count, ordering: .relaxed)
  }

  // MARK: - Drain

  /// This reactor has no client any more; calls `done` when none has, since until then they need its
  /// shards.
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
    // Behind the host's: what it answers at the end of a turn leaves in the same.
    host.reactor.addTurnObserver(self)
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
    share.has(group) ? host.leader(of: group) : news[Int(group)].leader
  }

  /// Of the groups of other reactors only where they began.
  var groups: [GroupStatus] { host.groups }

  var peers: [PeerStatus] { host.peers }

  /// Of this reactor.
  var logStatus: LogStatus { host.logStatus }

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
  /// Of one request, runs of commands belong to the clients of one reactor each.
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
      outgoing[reactor].completions.settle(context, reply)
    } else {
      batchDelegate?.completeLate(context, reply)
    }
  }

  func leadershipChanged(_ group: UInt32) {
    lookedAt = nil
    delegate?.leadershipChanged(group)
  }

  func noticed(_ notice: RawSpan, from peer: NodeID) {
    delegate?.noticed(notice, from: peer)
    passOn(notice, from: peer)
  }

  /// A node does not go on without one of its logs.
  func failed(_ error: ReplicationError) {
    tellOthers { $0.failed(error) }
    delegate?.failed(error)
  }
}

extension SharedHost: TurnObserver {
  func turnEnding() {
    let now = host.reactor.now
    if lookedAt.map({ now - $0 >= Self.newsInterval }) ?? true {
      lookedAt = now
      tellNews()
    }
    // What was written for other reactors may be what somebody waits for.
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

  func introduce(_ hello: Bytes) {
    let bytes = [UInt8](copying: hello.span)
    tellOthers { $0.siblings?.host.introduced(by: bytes) }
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
