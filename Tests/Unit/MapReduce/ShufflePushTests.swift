import CycladesTransport
import Testing

@testable import CycladesMapReduce

/// A worker that has mapped something, and one that will reduce it, on one reactor.
private final class PushTable {
  let reactor: Reactor
  let output: MapOutput
  let mapper: ShuffleServer
  let client: ShuffleClient
  let push: ShufflePush
  let reducer: ShuffleServer
  let peer: PeerSource
  private let folder: TemporaryFolder

  /// - Parameter room: Bytes that the reducer has for blocks.
  init(packed: Bool, room: Int) throws {
    let folder = try TemporaryFolder()
    self.folder = folder
    let text = (0..<300_000).map { "word\($0 % 70_000)\n" }.joined()
    var job = JobConfiguration(
      job: "wordcount", inputs: [try folder.write("text", text)], output: folder.file("out"))
    job.partitions = 3
    let planned = try PlannedJob(job, jobs: .builtin)
    let reactor = try Reactor(ReactorConfiguration(), logger: quiet)
    self.reactor = reactor
    let share = MemoryShare(budget: 1 << 30, threads: 1)
    func store(_ limit: Int) -> BlockStore {
      BlockStore(pool: reactor.pool, folder: folder.path, limit: limit)
    }
    let task = try MapTask(
      MapAttempt(job: 7, map: 0, attempt: 2), planned.plan.splits[0], code: planned.code,
      setup: planned.setup,
      memory: TaskMemory(pool: reactor.pool, store: store(share.blockBytes), share: share))
    while try task.step() {}
    _ = try task.finish()
    output = task.output
    mapper = ShuffleServer(on: reactor)
    mapper.serve(job: 7, token: 9, packs: packed)
    mapper.keep(output)
    reducer = ShuffleServer(on: reactor)
    reducer.serve(job: 7, token: 9, pushedInto: store(room))
    client = ShuffleClient(on: reactor)
    client.serve(job: 7, token: 9)
    push = ShufflePush(from: mapper, over: client)
    client.outgoing = { [unowned mapper] in mapper.outgoing($0) }
    let address = try reactor.listen(
      on: .loopback(), mode: .frames(maximumSize: Frame.maximumSize), endpoint: reducer
    ).address
    peer = PeerSource(attempt: 0, worker: WorkerID(rawValue: 2), address: address)
  }

  /// Pushes partitions 0 and 2; 1 would be reduced by the mapper. Runs until both were answered.
  func run() throws {
    let own = WorkerID(rawValue: 1)
    let here = PeerSource(attempt: 0, worker: own, address: .loopback())
    var answers = 0
    let answered = client.answered
    client.answered = { [unowned self] in
      answered($0, $1)
      answers += 1
      if answers == 2 { reactor.stop() }
    }
    push.push(output.name, partitions: 3, to: [peer, here], from: own)
    _ = reactor.schedule(after: .seconds(10)) { [unowned self] in reactor.stop() }
    try reactor.run()
    #expect(answers == 2)
  }
}

@Suite("Shuffle push", .timeLimit(.minutes(2)))
struct ShufflePushTests {
  @Test(
    "blocks arrive as they were sealed before anybody asks, packed or not",
    arguments: OutputCompression.isBuilt ? [false, true] : [false])
  func arrives(packed: Bool) throws {
    let table = try PushTable(packed: packed, room: 1 << 30)
    try table.run()
    let pushed = try #require(table.reducer.pushed)
    for partition in [0, 2] {
      let blocks = try #require(pushed.blocks(map: 0, attempt: 2, partition: partition))
      #expect(!blocks.isEmpty && blocks.count == table.output.blocks[partition].count)
      for (sent, kept) in zip(table.output.blocks[partition], blocks) {
        let (a, b) = (
          try sent.frame(in: table.reactor.pool), try kept.frame(in: table.reactor.pool)
        )
        #expect(a.span.copied() == b.span.copied())
      }
    }
    #expect(pushed.blocks(map: 0, attempt: 2, partition: 1) == nil)
    #expect(pushed.blocks(map: 0, attempt: 1, partition: 0) == nil)
    pushed.forget(partition: 0)
    #expect(pushed.blocks(map: 0, attempt: 2, partition: 0) == nil)
  }

  @Test(
    "a connection is given up when it stays silent, and not while it answers",
    arguments: [true, false])
  func silence(isAnswered: Bool) throws {
    final class Mute: Endpoint {
      func opened(_ connection: ConnectionID) {}
      func received(_ connection: ConnectionID, frame: Bytes) {}
      func closed(_ connection: ConnectionID, _ reason: CloseReason) {}
    }
    let table = try PushTable(packed: false, room: 1000)
    let (reactor, client) = (table.reactor, table.client)
    var source = table.peer
    if !isAnswered {
      source.address = try reactor.listen(
        on: .loopback(), mode: .frames(maximumSize: Frame.maximumSize), endpoint: Mute()
      ).address
    }
    var (checks, isLost) = (0, false)
    client.lost = { _ in isLost = true }
    func check() {
      checks += 1
      if isLost || checks > 6 * ShuffleClient.silentChecksMax { return reactor.stop() }
      client.send(.init(map: 0, source: source, sequence: 0, credit: 1), partition: 0)
      client.checkSilence(of: source.worker, interval: .milliseconds(10))
      _ = reactor.schedule(after: .milliseconds(10), check)
    }
    check()
    try reactor.run()
    #expect((checks > 6 * ShuffleClient.silentChecksMax) == isAnswered)
  }

  @Test("who has no room keeps nothing, and will ask")
  func noRoom() throws {
    let table = try PushTable(packed: false, room: 1000)
    try table.run()
    #expect(table.reducer.pushed?.blocks(map: 0, attempt: 2, partition: 0) == nil)
  }

  @Test("of blocks that come twice, too late or of another attempt each counts once")
  func repeated() throws {
    let table = try PushTable(packed: false, room: 1000)
    // A reactor gives back what it listens with when it has run.
    try table.run()
    let pool = table.reactor.pool
    let pushed = PushedBlocks(in: BlockStore(pool: pool, folder: "/tmp", limit: 1 << 30))
    let blocks = try table.output.blocks[0].map { try Block(verifying: $0.frame(in: pool)) }
    let piece = ShufflePush.Piece(map: 0, attempt: 2, partition: 0)
    #expect(blocks.count > 1)
    for block in blocks {
      pushed.take(block)
      pushed.take(block)
      pushed.take(blocks[0])
    }
    #expect(pushed.end(piece, count: blocks.count))
    pushed.take(blocks[0])
    #expect(pushed.blocks(map: 0, attempt: 2, partition: 0)?.count == blocks.count)
    // One that did not come: all of it is pulled.
    let another = PushedBlocks(in: BlockStore(pool: pool, folder: "/tmp", limit: 1 << 30))
    for block in blocks.dropFirst() { another.take(block) }
    #expect(!another.end(piece, count: blocks.count))
    #expect(another.blocks(map: 0, attempt: 2, partition: 0) == nil)
    #expect(another.end(.init(map: 1, attempt: 0, partition: 0), count: 0))
    #expect(another.blocks(map: 1, attempt: 0, partition: 0)?.isEmpty == true)
  }
}
