import CycladesClient
import CycladesGroupSimulator
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTesting
import CycladesTransport

/// Takes one backup after another with the code of `cyclades backup`. Each must succeed, restore, and
/// fit into the history of the transactions.
final class SimulatedBackups: Endpoint {
  private struct Connection {
    let link: ClusterExport.Link
    var parser = ReplyParser()
    var isOpen = false
    /// The requests that await an answer, as indices of `requests`.
    var pending: [Int] = []
  }

  var isEnded = false
  private unowned let cluster: NodeCluster
  private var export: ClusterExport?
  /// The nodes that the backup has asked for the layout. It knows no others.
  private var known: Set<SocketAddress> = []
  private var record: (([String: [UInt8]]) -> Void)?
  private var parts: [Int: [[UInt8]]] = [:]
  private var connections: [ConnectionID: Connection] = [:]
  private var requests: [ClusterExport.Request] = []
  private var answers: [ClusterExport.Answer?] = []
  private var timeout: Timer?

  init(_ cluster: NodeCluster) { self.cluster = cluster }

  var isIdle: Bool { export == nil }
  private var reactor: Reactor { cluster.clientReactor }

  func scheduleNext() {
    (export, record, parts) = (nil, nil, [:])
    let pause = Duration.milliseconds(Int64(cluster.random.uniform(10...1_000)))
    reactor.schedule(after: pause) { [weak self] in self?.begin() }
  }

  private func begin() {
    if isEnded { return }
    let (node, isConsistent) = (cluster.someNode(), cluster.random.chance(500))
    cluster.note(
      "a \(isConsistent ? "consistent" : "shard-by-shard") backup begins at node \(node + 1)")
    known = []
    export = ClusterExport(
      through: cluster.plainAddress(node), isConsistent: isConsistent, now: reactor.now)
    record = cluster.workload.beginBackup(isConsistent: isConsistent)
    advance([])
  }

  private func advance(_ answers: [ClusterExport.Answer]) {
    guard let (events, action) = export?.advance(answers, now: reactor.now) else { return }
    for event in events {
      switch event {
      case .began(let number): parts[number] = []
      case .part(let number, let bytes): parts[number]?.append(bytes)
      case .discarded(let number): parts[number] = nil
      case .ended: break
      }
    }
    switch action {
    case .ask(let requests, let timeout): ask(requests, within: timeout)
    case .retry(let delay, let cause):
      cluster.note("the backup retries: \(cause)")
      closeAll()
      guard cluster.existingNodes.map(cluster.plainAddress).contains(where: known.contains) else {
        cluster.note("all nodes that the backup knows are gone")
        return scheduleNext()
      }
      reactor.schedule(after: delay) { [weak self] in self?.advance([]) }
    case .finish(let copies):
      closeAll()
      restore(copies)
      scheduleNext()
    case .fail(let cause): cluster.fail(.liveness, "a backup fails: \(cause)")
    }
  }

  private func restore(_ copies: [ClusterExport.Copy]) {
    cluster.note("the backup is complete, with the slots \(copies.map(\.slots))")
    cluster.statistics.backups += 1
    var strings: [String: [UInt8]] = [:]
    for copy in copies {
      let shard = StoreShard(seed: 0)
      do {
        for part in parts[copy.number] ?? [] { try shard.restore(part: part) }
      } catch {
        return cluster.fail(.durability, "a backup cannot be restored: \(error)")
      }
      guard shard.isRestored, shard.keyCount == copy.storedKeyCount else {
        return cluster.fail(.durability, "a backup's copy of the slots \(copy.slots) is incomplete")
      }
      shard.forEachKey { commands in
        guard let words = commands.first, words[0].elementsEqual("SET".utf8) else { return }
        let key = words[1]
        guard copy.slots.contains(Int(shard.slot(of: key.rawSpan).rawValue)) else { return }
        strings[String(decoding: key, as: UTF8.self)] = words[2]
      }
    }
    record?(strings)
  }

  // MARK: - Connections

  private func ask(_ requests: [ClusterExport.Request], within limit: Duration) {
    (self.requests, answers) = (requests, requests.map { _ in nil })
    for request in requests where request.words.last == "STATUS" {
      known.insert(request.link.address)
    }
    // A longer wait for a machine that is off would outlast the run.
    timeout = reactor.schedule(after: min(limit, .seconds(5))) { [weak self] in
      guard let self else { return }
      timeout = nil
      for (id, connection) in connections where !connection.pending.isEmpty {
        reactor.close(id, flush: false)
      }
    }
    for (index, request) in requests.enumerated() {
      let id =
        connections.first { $0.value.link == request.link }?.key
        ?? reactor.connect(to: request.link.address, timeout: .seconds(1), endpoint: self)
      connections[id, default: Connection(link: request.link)].pending.append(index)
      if connections[id]?.isOpen == true { send(index, on: id) }
    }
    advanceIfAnswered()
  }

  private func send(_ index: Int, on id: ConnectionID) {
    let words = requests[index].words
    if words.isEmpty { return answer(.null, on: id) }
    reactor.send(id, copying: words.joined(separator: " ") + "\r\n")
  }

  private func answer(_ answer: ClusterExport.Answer, on id: ConnectionID) {
    if let index = connections[id]?.pending.removeFirst() { answers[index] = answer }
  }

  private func advanceIfAnswered() {
    if answers.contains(nil) { return }
    if let timeout = timeout.take() { reactor.cancel(timeout) }
    reactor.schedule(after: .zero) { [weak self, answers] in
      self?.advance(answers.compactMap(\.self))
    }
  }

  private func closeAll() {
    let open = connections.keys
    connections = [:]
    for id in open { reactor.close(id, flush: false) }
  }

  func opened(_ id: ConnectionID) {
    guard let pending = connections[id]?.pending else { return }
    connections[id]?.isOpen = true
    for index in pending { send(index, on: id) }
    advanceIfAnswered()
  }

  func received(_ id: ConnectionID, _ bytes: RawSpan) -> Progress {
    for item in (try? connections[id]?.parser.take(bytes)) ?? [] {
      switch item {
      case .reply(.integer(let number)): answer(.integer(Int(number)), on: id)
      case .reply(let reply): answer(reply.bytes.map { .bytes($0) } ?? .null, on: id)
      case .failure(let error): answer(.error(error.description), on: id)
      default: cluster.fail(.order, "a backup got an unexpected reply: \(item)")
      }
      advanceIfAnswered()
    }
    return Progress(consumed: bytes.byteCount)
  }

  func closed(_ id: ConnectionID, _ reason: CloseReason) {
    guard let pending = connections.removeValue(forKey: id)?.pending, !pending.isEmpty else {
      return
    }
    for index in pending { answers[index] = .lost("\(reason)") }
    advanceIfAnswered()
  }
}
