import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Scatter-gather over the cluster: asks every reactor of some nodes, and collects their answers.
///
/// A query is best effort. Nodes that are disconnected or too old are not asked, and one that does
/// not answer in time is left out. A query arrives after the notices that its reactor sent before
/// it. Its timeout normally outlasts a long command, at either end.
///
/// ```
/// | NoticeKind u8 | 0 | reactor u8 | number u64 | topic u8 | question |                   a query
/// | NoticeKind u8 | 1 | reactor u8 | number u64 | from u8 | of u8 | record ... |   an answer
///
/// record: | length u32 | bytes |
/// ```
///
/// `reactor` and `number` identify the query. The answer is that of reactor `from` of `of`.
final class ClusterQueries: Feature {
  /// What a query is about. The raw values are part of the wire format.
  enum Topic: UInt8 {
    /// Has an empty answer, which shows that earlier notices have arrived, apart from streamed ones.
    case barrier
    /// The question is a client's request; see ``FanOutCommand``.
    case command
    /// Invalidations for the target of CLIENT TRACKING REDIRECT.
    case invalidation
    /// The answer is the epoch of a reactor's cluster map, in decimal.
    case mapEpoch
    /// The answer is a ``ReactorSample``.
    case sample
    /// The keys that have changed in a reactor's replicas; see ``ChangeJournal``.
    case changes
    /// See ``SubscriberLeases``.
    case subscriberLease
    /// Has an empty answer, once a reactor's published messages have arrived; see ``MessageOrder``.
    case delivery
  }

  /// The answer of one reactor.
  struct Answer: Sendable {
    var node: NodeID
    var reactor: Int
    var records: [[UInt8]]
    /// How many reactors its node has.
    var reactorCount = 1
  }

  /// How long a query waits for its answers.
  struct Timeout {
    var duration = Duration.seconds(1)
    /// Whether it goes on waiting while a node that it depends on is in a long command.
    var outlastsStalls = true
  }

  private enum Form: UInt8 {
    case query, answer
  }

  private struct Query {
    /// For each node that has not answered completely, how many of its reactors have.
    var waitingFor: [NodeID: Int]
    var answers: [Answer] = []
    var timer: Timer
    let done: ([Answer]) -> Void
  }

  private static let stallPollInterval = Duration.milliseconds(100)
  /// Lets a query end even if long commands never cease.
  private static let stallWaitMax = Duration.seconds(120)

  private let cluster: ClusterView
  private let host: ReplicaHost?
  private let siblings: Siblings<ClusterQueries>?
  private var responders: [Topic: ([UInt8]) -> [[UInt8]]] = [:]
  private var delays: [Topic: (@escaping () -> Void) -> Void] = [:]
  private var queries: [UInt64: Query] = [:]
  private var lastNumber: UInt64

  init(_ cluster: ClusterView, host: ReplicaHost?, siblings: Siblings<ClusterQueries>?) {
    self.cluster = cluster
    self.host = host
    self.siblings = siblings
    // An answer to a query from before a restart must match none.
    lastNumber = cluster.reactor.wallClockMilliseconds << 20
  }

  /// The other nodes that are connected.
  var peers: [NodeID] { host?.connectedPeers ?? [] }

  /// The other nodes that a client's command concerns. On the cluster port there are none, because
  /// cluster clients ask each node themselves.
  func peers(for client: ClientConnection) -> [NodeID] { client.port == .plain ? peers : [] }

  /// Sets how this reactor answers the queries about a topic.
  func respond(to topic: Topic, with responder: @escaping ([UInt8]) -> [[UInt8]]) {
    responders[topic] = responder
  }

  /// Has other nodes' queries about a topic answered only when `wait` calls back.
  func delayAnswers(to topic: Topic, until wait: @escaping (@escaping () -> Void) -> Void) {
    delays[topic] = wait
  }

  /// Asks the other reactors of this node and all reactors of `peers`. Calls `done` in a later
  /// iteration. This node's reactors are never left out.
  func ask(
    _ topic: Topic, _ question: [UInt8], peers: [NodeID], timeout: Timeout = Timeout(),
    _ done: @escaping ([Answer]) -> Void
  ) {
    guard let siblings else { return ask(peers, topic, question, timeout: timeout, done) }
    var first: [Answer]?
    let join = { (answers: [Answer]) in
      if let first { done(first + answers) } else { first = answers }
    }
    siblings.askOthers({ $0.answer(topic, question) }, join)
    ask(peers, topic, question, timeout: timeout, join)
  }

  /// Asks all reactors of some other nodes. Calls `done` in a later iteration.
  ///
  /// - Parameter isStreamed: whether the query follows the streamed notices, instead of the others.
  func ask(
    _ peers: [NodeID], _ topic: Topic, _ question: [UInt8], timeout: Timeout = Timeout(),
    isStreamed: Bool = false, _ done: @escaping ([Answer]) -> Void
  ) {
    lastNumber &+= 1
    let number = lastNumber
    let timer = scheduleEnd(
      of: number, after: peers.isEmpty ? .zero : timeout.duration,
      atLatest: cluster.reactor.now + (timeout.outlastsStalls ? Self.stallWaitMax : .zero))
    queries[number] = Query(
      waitingFor: peers.reduce(into: [:]) { $0[$1] = 0 }, timer: timer, done: done)
    var notice = Self.notice(.query, reactor: UInt8(cluster.share.index), number: number)
    notice.append(topic.rawValue)
    notice.append(contentsOf: question)
    if isStreamed { return host?.stream(notice.bytes.rawSpan, to: peers.contains) ?? () }
    for peer in peers { cluster.host.notify(notice.bytes.rawSpan, to: peer) }
  }

  private func scheduleEnd(of number: UInt64, after delay: Duration, atLatest end: Instant) -> Timer
  {
    cluster.reactor.schedule(after: delay) { [weak self] in
      guard let self, let query = queries[number] else { return }
      // After this node's own stall, the answers may be unread.
      let nodes = query.waitingFor.isEmpty ? [] : [cluster.id] + query.waitingFor.keys
      if cluster.reactor.now < end, nodes.contains(where: cluster.host.isStalled) {
        let timer = scheduleEnd(of: number, after: Self.stallPollInterval, atLatest: end)
        queries[number]?.timer = timer
        return
      }
      queries[number] = nil
      query.done(query.answers)
    }
  }

  /// Replies OK to a client's command once the reactors that it concerns have received what this
  /// one has sent them so far.
  func confirmDelivery(to client: ClientConnection) {
    let peers = peers(for: client)
    if siblings == nil, peers.isEmpty { return client.respond { $0.appendOK() } }
    let sequence = client.waitForTask()
    ask(.barrier, [], peers: peers) { [weak client] _ in
      client?.completeBarrier(sequence) { $1.appendOK() }
    }
  }

  private func answer(_ topic: Topic?, _ question: [UInt8]) -> Answer {
    let records = topic.flatMap { responders[$0] }?(question)
    return Answer(
      node: cluster.id, reactor: cluster.share.index, records: records ?? [],
      reactorCount: cluster.share.count)
  }

  private static func notice(_ form: Form, reactor: UInt8, number: UInt64) -> Reply {
    var notice = Reply()
    notice.append(NoticeKind.query.rawValue)
    notice.append(form.rawValue)
    notice.append(reactor)
    notice.append(littleEndian: number)
    return notice
  }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.query] }

  func release() {
    responders = [:]
    delays = [:]
    queries = [:]
  }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    var reader = ByteReader(notice, at: 1)
    guard let form = reader.read(UInt8.self), let reactor = reader.read(UInt8.self),
      let number = reader.read(UInt64.self), let subject = reader.read(UInt8.self)
    else { return }
    let rest = notice.extracting(reader.offset..<notice.byteCount)
    switch Form(rawValue: form) {
    case .query:
      let (topic, question) = (Topic(rawValue: subject), [UInt8](copying: rest))
      let send = { [self] in
        var reply = Self.notice(.answer, reactor: reactor, number: number)
        reply.append(UInt8(cluster.share.index))
        reply.append(UInt8(cluster.share.count))
        for record in answer(topic, question).records {
          reply.append(littleEndian: UInt32(record.count))
          reply.append(contentsOf: record)
        }
        cluster.host.notify(reply.bytes.rawSpan, to: peer)
      }
      if let topic, let wait = delays[topic] { wait(send) } else { send() }
    case .answer where Int(reactor) == cluster.share.index && rest.byteCount > 0:
      var answer = Answer(node: peer, reactor: Int(subject), records: [])
      _ = SizedItems.forEach(rest.extracting(1..<rest.byteCount)) {
        answer.records.append([UInt8](copying: $0))
      }
      answer.reactorCount = Int(rest.byte(at: 0))
      collect(answer, for: number)
    case .answer, nil: break
    }
  }

  private func collect(_ answer: Answer, for number: UInt64) {
    guard var query = queries[number], let count = query.waitingFor[answer.node] else { return }
    query.answers.append(answer)
    query.waitingFor[answer.node] = count + 1 < answer.reactorCount ? count + 1 : nil
    guard query.waitingFor.isEmpty else { return queries[number] = query }
    queries[number] = nil
    cluster.reactor.cancel(query.timer)
    query.done(query.answers)
  }
}
