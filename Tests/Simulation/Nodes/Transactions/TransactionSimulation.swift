internal import CycladesPaxos
internal import CycladesReplication
import CycladesStore
import CycladesTesting
internal import CycladesTransport

/// A deterministic simulation of coordinators and shards without the replication layer, which makes it
/// far faster than ``NodeSimulation``.
///
/// Steps are delayed, lost, or lose their replies. Coordinators pause and die, and replicas are
/// restored from snapshots. A single shard runs each transaction at the moment of its decision, and
/// must give the same replies and end with the same data.
///
/// Every fourth seed has many coordinators on two hot keys, and checks that waiting costs neither
/// attempts nor idle time. Another fourth begins with a log of cluster version 5 or 6, whose
/// coordinators all die with their transactions open before the shards switch. Every eighth has
/// batches of blind writes, which among themselves must never conflict. Every sixteenth has a ``CrowdCheck``,
/// and most of another sixteenth have scripts with large arguments.
package final class TransactionSimulation {
  /// A coordinator with one transaction at a time, and its links to the shards.
  private final class Node: TransactionHost {
    unowned let world: TransactionSimulation
    var coordinator: TransactionCoordinator!
    var table: SlotTable
    let node: UInt32
    var request: Request?
    var isDead = false
    /// When its last step arrives at each shard, and when its pause ends.
    var arrivals: [Int: UInt64] = [:]
    var pausedUntil: UInt64 = 0

    init(_ world: TransactionSimulation) {
      node = UInt32(world.nodes.count)
      (self.world, table) = (world, SlotTable(foundingCount: world.shards.count))
      coordinator = TransactionCoordinator(
        self, id: world.random.next(), timeout: .seconds(10))
    }

    var time: UInt64 { world.time }
    var now: Instant { Instant(nanoseconds: world.microseconds * 1000) }
    var version: ClusterVersion { world.version }
    func isReachable(_ shard: Int) -> Bool { true }
    func refreshTable(keeping patterns: [[UInt8]]) {
      if !patterns.isEmpty { table.keptPatterns = patterns }
    }

    func submit(
      _ step: [UInt8], to shard: Int, isWrite: Bool, late: (([UInt8]) -> Void)?,
      _ done: @escaping (Outcome, [UInt8]) -> Void
    ) {
      world.carry(step, from: self, to: shard, isWrite: isWrite, done)
    }

    func schedule(after delay: Duration, _ body: @escaping () -> Void) {
      world.schedule(at: max(pausedUntil, world.microseconds + UInt64(delay / .microseconds(1)))) {
        [self] in
        if !isDead { pausedUntil > world.microseconds ? schedule(after: .zero, body) : body() }
      }
    }
  }

  private final class Request {
    enum Kind: Equatable {
      case transaction, pipeline, batch, chain, crowd, read, time, largeArgument
      case loop(runsBefore: Int)
    }

    let program: (packed: [[UInt8]], words: [[String]])
    let kind: Kind
    /// Of a read, the single shard's replies at all moments since it began.
    var possible: Set<[UInt8]> = []
    /// The reply of a script that tells its time.
    var time: Int?
    /// The single shard's reply, once it has committed.
    var expected: [UInt8]?
    var isRefused = false

    init(_ program: (packed: [[UInt8]], words: [[String]]), _ kind: Kind = .transaction) {
      self.program = program
      self.kind = kind
    }

    var isPipeline: Bool { kind == .pipeline || kind == .batch }
  }

  private var version: ClusterVersion
  private let hasHotKeys: Bool
  private var hasLargeArguments = false
  /// Whether pipelines have MULTI blocks, and scripts on keys of several shards.
  private var hasCompounds = false
  /// Whether all coordinators pause together, so that recovery finds several open decisions.
  private let pausesAll: Bool
  private var crowd: CrowdCheck?
  /// Of a thousand requests.
  private let blindRate: UInt64
  private var random: SplitMix
  private var programs: RandomPrograms
  /// Two replicas of each, and the length of its log.
  private var shards: [(replicas: [StoreShard], slot: UInt64)] = []
  private var model: StoreShard!
  private var nodes: [Node] = []
  /// The latest first.
  private var events: [(time: UInt64, body: () -> Void)] = []
  private var microseconds: UInt64 = 0
  private var (requestsLeft, busyCount, executedCount) = (60, 0, 0)
  /// Of a thousand steps.
  private var faultRate = 0
  private var pipelineRate: UInt64 = 0
  /// Whether no batch may be undone. It then has no failovers, which delay waiters by losing the queues.
  private var checksBatches = false
  private var failure: String?
  private var lastReplyAt: UInt64 = 0
  /// Whether it also has unlogged reads, scripts that tell their time, and a long loop.
  private let hasAllKinds: Bool
  /// Those scripts, in the order of their decisions.
  private var timed: [Request] = []

  private static let loopLength = 80

  /// Averages per transaction on hot keys, without faults.
  private static let conflictsMax = 3
  private static let microsecondsMax = 30_000

  private var checksProgress: Bool { hasHotKeys && faultRate == 0 }

  private var time: UInt64 { 1_700_000_000_000 + microseconds / 1000 }

  /// Runs a seed. Returns what went wrong, if anything, and how many transactions were executed.
  package static func run(seed: UInt64) -> (
    failure: String?, executedCount: Int
  ) {
    var (random, knobs) = (SplitMix(seed: ~seed), Knobs())
    knobs.inlineValueBytesMax = 32 << random.index(below: 6)
    knobs.transferPieceBytes = 128 << random.index(below: 5)
    knobs.entryBytesMax = 512 << random.index(below: 6)
    knobs.keysPerStep = 1 + random.index(below: 8)
    return Knobs.$current.withValue(knobs) {
      StoreShard.withLeaves(of: 32 << random.index(below: 6)) {
        TransactionSimulation(seed: seed).run()
      }
    }
  }

  private init(seed: UInt64) {
    (random, programs) = (SplitMix(seed: seed), RandomPrograms(seed: seed &* 31))
    version = seed % 4 != 3 ? .latest : seed % 8 == 3 ? .v5 : .v6
    hasHotKeys = seed % 4 == 0
    if seed % 16 == 9, Script.isSupported { crowd = CrowdCheck() }
    blindRate = seed % 8 != 5 ? 0 : seed % 32 == 5 ? 1000 : 700
    pausesAll = seed % 32 == 13
    hasAllKinds = seed % 4 == 2 && Script.isSupported
    model = makeShard(isAlone: true)
    shards = (0..<2 + random.index(below: 5)).map { _ in ([makeShard(), makeShard()], 0) }
    pipelineRate = [0, 250, 750][random.index(below: 3)]
    faultRate = [0, 5, 20][random.index(below: 3)]
    if pausesAll { faultRate = 100 }
    checksBatches = faultRate == 0 && !hasAllKinds && seed % 3 != 0
    // Behind several long scripts, a batch gives up its locks so that its other keys are served.
    hasCompounds = !checksBatches
    hasLargeArguments = seed % 16 == 1 && !checksBatches && Script.isSupported
  }

  private func makeShard(isAlone: Bool = false) -> StoreShard {
    let shard = StoreShard(seed: 1, isAlone: isAlone)
    _ = execute(PackedCommand.upgrade(to: version), on: shard)
    return shard
  }

  private func makeNode() -> Node {
    nodes.append(Node(self))
    return nodes.last!
  }

  private func run() -> (failure: String?, executedCount: Int) {
    let leader = makeNode()
    recover(TransactionRecovery(leader.coordinator), on: leader)
    for _ in 0..<(hasHotKeys ? 20 : blindRate > 0 ? 6 : 2) + random.index(below: 4) {
      work(on: makeNode())
    }
    if !checksProgress, blindRate < 1000, random.chance(400) {
      let node = makeNode()
      busyCount += 1
      node.schedule(after: .milliseconds(random.index(below: 300))) { [unowned self] in
        node.coordinator.keepTogether([Array("?[12]".utf8)]) { [unowned self] _ in busyCount -= 1 }
      }
    }
    if version < .floor {
      busyCount += 1
      schedule(at: random.uniform(2_000...60_000)) { [unowned self] in stopAndUpgrade() }
    }
    while failure == nil,
      busyCount > 0 || shards.contains(where: { $0.replicas[0].openTransactionCount > 0 })
        || nodes.contains(where: { $0.arrivals.values.contains { $0 >= microseconds } }),
      let event = events.popLast()
    {
      microseconds = event.time
      event.body()
      if microseconds > 600_000_000 { fail("a transaction, a lock or a staged value is left") }
    }
    if let crowd { replay(crowd) }
    // All tables have the same seed, so their digests add up.
    if shards.reduce(0, { $0 &+ $1.replicas[0].digest }) != model.digest {
      fail("the shards have other data than a single one")
    }
    if checksProgress { checkProgress() }
    if blindRate == 1000, faultRate == 0,
      nodes.contains(where: { $0.coordinator.counters.conflicts > 0 })
    {
      fail("blind writes have conflicted")
    }
    if checksBatches, nodes.contains(where: { $0.coordinator.counters.batchRestarts > 0 }) {
      fail("a conflict has undone a batch")
    }
    let times = timed.compactMap(\.time)
    if times != times.sorted() { fail("TIME has gone back between scripts on one key") }
    for node in nodes { node.coordinator.release() }
    events = []
    return (failure, executedCount)
  }

  /// Kills the coordinators of an old log, and switches the shards as their next leaders would.
  private func stopAndUpgrade() {
    busyCount -= 1
    version = .latest
    let command = PackedCommand.upgrade(to: version)
    _ = execute(command, on: model)
    for number in shards.indices { _ = deliver(command, to: number, isWrite: true, of: nil) }
    for node in nodes where node.request != nil && !node.isDead {
      // A fault like any other: a batch that meets the locks left behind gives up its own.
      checksBatches = false
      replace(node)
    }
  }

  private func replace(_ node: Node) {
    node.isDead = true
    schedule(at: microseconds) { [unowned self] in
      busyCount -= 1
      work(on: makeNode())
    }
  }

  private func checkProgress() {
    let conflicts = nodes.reduce(0) { $0 + $1.coordinator.counters.conflicts }
    if conflicts > Self.conflictsMax * executedCount {
      fail("\(executedCount) transactions on hot keys have logged \(conflicts) attempts in vain")
    }
    if lastReplyAt > Self.microsecondsMax * executedCount {
      fail("\(executedCount) transactions on hot keys have taken \(lastReplyAt / 1000) ms")
    }
  }

  private func nextRequest(of node: Node) -> Request {
    if version < .floor { return Request(programs.next(for: version)) }
    if hasAllKinds, requestsLeft == 0, faultRate == 0 {
      return Request(
        programs.loop(count: Self.loopLength),
        .loop(runsBefore: node.coordinator.counters.programRuns))
    }
    if hasAllKinds, requestsLeft == 1, faultRate == 0 {
      return Request(programs.chain(count: Self.loopLength, isBuilt: false), .chain)
    }
    if hasLargeArguments, random.chance(500) {
      return Request(programs.nextWithLargeArgument(), .largeArgument)
    }
    if random.chance(blindRate) {
      return Request(programs.nextBlindWrites(includesFirstShard: blindRate == 1000), .batch)
    }
    if blindRate > 0, random.chance(700) { return Request(programs.readOfStrings(), .read) }
    switch hasAllKinds ? random.index(below: 4) : nil {
    case 0: return Request(programs.nextWithTime(), .time)
    case 1: return Request(programs.nextOnPair(isRead: true), .read)
    case 2: return Request(programs.nextOnPair(isRead: false))
    default: break
    }
    if hasHotKeys || crowd != nil { return Request(programs.nextOnHotKeys()) }
    guard random.chance(pipelineRate) else { return Request(programs.next()) }
    guard hasCompounds else { return Request(programs.nextPipeline(), .pipeline) }
    return Request(
      programs.nextCompoundPipeline { node.coordinator.traits(of: $0.rawSpan) != nil }, .pipeline)
  }

  private func fail(_ message: String) { failure = failure ?? message }

  private func schedule(at time: UInt64, _ body: @escaping () -> Void) {
    events.insert((time, body), at: events.lastIndex { $0.time > time }.map { $0 + 1 } ?? 0)
  }

  private func recover(_ recovery: TransactionRecovery, on node: Node) {
    recovery.check(shards.indices.map { ($0, shards[$0].replicas[0]) })
    node.schedule(after: TransactionRecovery.interval) { [unowned self] in
      recover(recovery, on: node)
    }
  }

  private func work(on node: Node) {
    guard requestsLeft > 0 else { return }
    requestsLeft -= 1
    crowd != nil && random.chance(400)
      ? sendCrowd(from: node) : send(nextRequest(of: node), from: node)
  }

  private func sendCrowd(from node: Node) {
    busyCount += 1
    node.request = Request(([], []), .crowd)
    var left = 1 + random.index(below: random.chance(20) ? 100 : 12)
    for _ in 0..<left {
      let call = programs.pack([crowd!.nextCall(declaring: random.index(below: 3))])
      node.coordinator.run(call) { [unowned self, floor = crowd!.highest] result in
        if node.isDead { return }
        if let message = crowd!.check(result, floor: floor, hasFaults: faultRate > 0) {
          fail(message)
        }
        left -= 1
        guard left == 0 else { return }
        node.request = nil
        busyCount -= 1
        work(on: node)
      }
    }
  }

  /// Has the single shard run as many calls as have committed.
  private func replay(_ crowd: CrowdCheck) {
    let key = Array(CrowdCheck.key.utf8)
    let owner = shards[nodes[0].table.shard(of: key.rawSpan)].replicas[0]
    let reply = execute(programs.pack([["GET", CrowdCheck.key]]), on: owner, isWrite: false)
    let count = max(
      0, Int(String(decoding: reply, as: UTF8.self).split(separator: "\r\n").last!) ?? 0)
    if count < crowd.highest || count > crowd.possibleCount {
      fail(
        "\(count) calls of a crowd have committed, of at least \(crowd.highest) and at most \(crowd.possibleCount)"
      )
    }
    var calls = CrowdCheck()
    for _ in 0..<count { _ = execute(programs.pack([calls.nextCall(declaring: 0)]), on: model) }
  }

  private func send(_ request: Request, from node: Node) {
    busyCount += 1
    node.request = request
    let done: TransactionCoordinator.Completion = { [unowned self] result in
      if node.isDead { return }
      check(result, of: request)
      lastReplyAt = microseconds
      if case .loop(let before) = request.kind,
        node.coordinator.counters.programRuns - before >= Self.loopLength
      {
        fail("a loop has taken a round trip for each of its calls")
      }
      node.request = nil
      busyCount -= 1
      guard request.kind == .chain else { return work(on: node) }
      let runs = node.coordinator.counters.programRuns
      send(
        Request(programs.chain(count: Self.loopLength, isBuilt: true), .loop(runsBefore: runs)),
        from: node)
    }
    if request.kind == .read { notePossibleReplies() }
    if request.kind == .read || request.kind == .largeArgument {
      return node.coordinator.run(request.program.packed[0], done)
    }
    // As a deferred command, even a read has a decision.
    guard request.isPipeline else {
      return node.coordinator.run(request.program.packed[0], deferredBy: 0, done)
    }
    var pipeline = Pipeline()
    for packed in request.program.packed {
      pipeline.items.append(sized: packed.rawSpan)
      pipeline.note(node.coordinator.traits(of: packed.rawSpan) ?? .init(isRead: false))
    }
    node.coordinator.run(pipeline, isDeferred: request.kind != .batch, mayWait: true) { result, _ in
      done(result)
    }
    node.coordinator.flush()
  }

  private func notePossibleReplies() {
    for request in nodes.compactMap(\.request) where request.kind == .read {
      request.possible.insert(execute(request.program.packed[0], on: model))
    }
  }

  private func check(_ result: TransactionResult, of request: Request) {
    let (outcome, reply) = result.completion
    if outcome == .unknown { return }
    request.isRefused = outcome != .done || reply.starts(with: "-TRYAGAIN".utf8)
    if request.isRefused, faultRate == 0 {
      fail("\(request.program.words) was refused without a fault")
    }
    if case .rejected = result, request.isPipeline,
      request.program.words.contains(where: { $0[0] == "EVAL" })
    {
      request.isRefused = true
    }
    if !request.isRefused { executedCount += 1 }
    if request.possible.contains(reply) { return }
    if request.kind == .time, request.expected != nil {
      request.time = Int(String(decoding: reply.dropFirst().dropLast(2), as: UTF8.self))
      if request.time != nil { return }
    }
    guard request.expected != (request.isRefused ? nil : reply) else { return }
    let texts = [reply, request.expected ?? []].map {
      String(decoding: $0, as: UTF8.self).debugDescription
    }
    fail("a wrong reply\n\(request.program.words) got \(texts[0]) instead of \(texts[1])")
  }

  // MARK: - Steps

  private func carry(
    _ step: [UInt8], from node: Node, to shard: Int, isWrite: Bool,
    _ done: @escaping (Outcome, [UInt8]) -> Void
  ) {
    if node.isDead { return }
    let fault = random.index(below: 1000) < faultRate ? random.index(below: 4) : nil
    let isLost = fault == 0
    let request = node.request
    // No coordinator reads the reply to an old step, so its decision stays open.
    let oldStep = version == .v5 && request != nil ? Version5Decision.step(for: step) : nil
    let arrival = max(node.arrivals[shard] ?? 0, microseconds + random.uniform(50...2000))
    node.arrivals[shard] = arrival
    schedule(at: arrival) { [unowned self] in
      let replica = shards[shard].replicas[1]
      let decisionCount = replica.decisionCount
      let reply = isLost ? [] : deliver(oldStep ?? step, to: shard, isWrite: isWrite, of: request)
      announceGrants(of: shard)
      // A crowd has few decisions, and all its calls depend on their replies.
      let isUnanswered =
        fault == 1 || oldStep != nil
        || request?.kind == .crowd && replica.decisionCount > decisionCount
          && random.index(below: 100) < faultRate
      node.schedule(after: .microseconds(random.index(below: 1000))) {
        isLost || isUnanswered
          ? done(isWrite ? .unknown : .notDone(.noLeader), []) : done(.done, reply)
      }
    }
    if fault == 2 {
      let end = microseconds + random.uniform(100_000...3_000_000)
      for one in pausesAll ? nodes.dropFirst() : [node] { one.pausedUntil = end }
    }
    if fault == 3, request != nil { replace(node) }
  }

  private func announceGrants(of shard: Int) {
    for grant in shards[shard].replicas[0].takeLockGrants()
    where random.index(below: 1000) >= faultRate {
      let node = nodes[Int(grant.node)]
      node.schedule(after: .microseconds(random.index(below: 1000))) {
        node.coordinator.receive(grant)
      }
    }
  }

  private func deliver(_ step: [UInt8], to number: Int, isWrite: Bool, of request: Request?)
    -> [UInt8]
  {
    if !checksProgress, random.chance(20), !checksBatches { failOver(number) }
    let replicas = shards[number].replicas
    guard isWrite else { return execute(step, on: replicas[0], number, isWrite: false) }
    shards[number].slot += 1
    let before = replicas[0].decisionCount
    let replies = replicas.map { execute(step, on: $0, number) }
    if replies[0] != replies[1] || replicas[0].stateDigest != replicas[1].stateDigest {
      fail("replicas have diverged")
    }
    if replicas[0].decisionCount > before, let request, request.kind != .read,
      request.kind != .crowd
    {
      if request.expected != nil || request.isRefused {
        fail("\(request.program.words) has committed twice, or after its refusal")
      }
      var expected = Reply()
      for packed in request.program.packed {
        let reply = execute(packed, on: model)
        request.isPipeline ? expected.append(sized: reply.rawSpan) : expected.append(reply.rawSpan)
      }
      request.expected = expected.bytes
      if request.kind == .time { timed.append(request) }
      notePossibleReplies()
    }
    return replies[0]
  }

  private func execute(
    _ bytes: [UInt8], on shard: StoreShard, _ number: Int? = nil, isWrite: Bool = true
  ) -> [UInt8] {
    var reply = Reply()
    let context = ApplyContext(
      group: UInt32(number ?? 0), slot: number.map { shards[$0].slot } ?? 0,
      time: isWrite ? time : shard.logTime)
    if isWrite { shard.advance(to: time) }
    isWrite
      ? shard.apply(bytes.rawSpan, context, reply: &reply)
      : shard.read(bytes.rawSpan, context, reply: &reply)
    return reply.bytes
  }

  /// Makes a replica that is restored from a snapshot the leader.
  private func failOver(_ number: Int) {
    var source = shards[number].replicas[0].snapshot()
    let restored = StoreShard(seed: 1)
    var part = Reply()
    while source.next(into: &part, byteCountTarget: 256) {
      let bytes = exchange(&part, with: Reply()).bytes
      do { try restored.restore(bytes.rawSpan) } catch { return fail("\(error)") }
    }
    shards[number].replicas[0] = restored
  }
}
