import CycladesStateMachine
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

/// Two shards, each with a log of its own, between which slots move while commands go on: beside one that
/// is never split, and has to look the same.
private final class SplitWorld {
  static let firstSlot = 8192

  /// A mover on its way, and where it reads the source.
  struct Mover {
    var move: SlotMove
    let replica: Int
    let round: UInt32
    var pending: (isForTarget: Bool, bytes: [UInt8])?

    init(replica: Int, round: UInt32 = 0) {
      (self.replica, self.round) = (replica, round)
      move = SlotMove(from: SplitWorld.firstSlot, round: round)
    }
  }

  var random: SeededRandom
  var time: UInt64 = 1_700_000_000_000
  /// Replicas of the source, which apply the same log.
  var sources = [StoreShard(seed: 7), StoreShard(seed: 7)]
  var target = StoreShard(seed: 7, isSpare: true)
  let whole = StoreShard(seed: 7)
  var movers: [Mover] = []
  /// That of the split under way, and whether it is cancelled.
  var round: UInt32 = 0
  var isCancelled = false
  /// How many were taken back when they were frozen.
  var thawed = 0
  /// Steps that are on their way for longer than anybody waits.
  var late: [(isForTarget: Bool, bytes: [UInt8])] = []
  private var slots: (source: UInt64, target: UInt64) = (0, 0)
  let parser = RequestParser()
  var taken = (source: 0, target: 0, refused: 0)

  init(seed: UInt64) {
    random = SeededRandom(seed)
    // The log of the target began with another one.
    for shard in sources + [whole] { shard.begin(seed: 9) }
    target.begin(seed: 11)
  }

  func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }

  private func apply(_ bytes: [UInt8], to shard: StoreShard, _ group: UInt32, _ slot: UInt64)
    -> [UInt8]
  {
    var reply = Reply()
    shard.advance(to: time)
    shard.apply(
      bytes.rawSpan, ApplyContext(group: group, slot: slot, time: time), reply: &reply)
    return reply.bytes
  }

  func applyToSource(_ bytes: [UInt8]) -> [UInt8] {
    slots.source += 1
    let replies = sources.map { apply(bytes, to: $0, 0, slots.source) }
    #expect(replies[0] == replies[1], "replicas of the source differ")
    return replies[0]
  }

  func applyToTarget(_ bytes: [UInt8]) -> [UInt8] {
    slots.target += 1
    return apply(bytes, to: target, 1, slots.target)
  }

  /// A command as a server would send it: to the source, and on to the target if it comes back. The shard
  /// that was not split answers the same.
  func command(_ words: [[UInt8]]) {
    let bytes = request(words)
    let span = bytes.rawSpan
    guard case .request = parser.parse(span) else { return }
    let arguments = parser.arguments(of: span)
    let command = found(words[0])!
    guard command.accepts(argumentCount: words.count) else { return }
    let packed = PackedCommand.pack(command, arguments, .v2)
    var reply = applyToSource(packed)
    if reply.first == 0 {
      guard let back = ReturnedCommand(reply.rawSpan) else { return fail("a reply begins with 0") }
      #expect(back.packed == packed && back.slot.rawValue >= Self.firstSlot)
      reply = applyToTarget(packed)
      if reply.first == 0 || reply.starts(with: Array("-TRYAGAIN".utf8)) {
        taken.refused += 1
        return
      }
      taken.target += 1
    } else if reply.starts(with: Array("-TRYAGAIN".utf8)) {
      taken.refused += 1
      return
    } else {
      taken.source += 1
    }
    let expected = apply(packed, to: whole, 0, 0)
    if reply != expected {
      fail("\(words.map(text)) is answered \(text(reply)), not \(text(expected))")
    }
  }

  func read(_ bytes: [UInt8], from shard: Int) -> [UInt8] {
    var reply = Reply()
    let context = ApplyContext(group: UInt32(shard), slot: 0, time: time)
    (shard == 0 ? sources[0] : target).read(bytes.rawSpan, context, reply: &reply)
    return reply.bytes
  }

  /// A step of a SCAN by a node for which the slots are where a table says.
  func scan(from cursor: String, _ table: SlotTable) -> [UInt8] {
    let bytes = request("SCAN", cursor, "COUNT", "10")
    let span = bytes.rawSpan
    guard case .request = parser.parse(span),
      case .packed(let shard, let packed) = table.route(
        found(Array("SCAN".utf8))!, parser.arguments(of: span), .v2)
    else { return [] }
    return read(packed, from: shard)
  }

  func fail(_ message: String) { Issue.record("\(message)") }

  /// Carries one mover on by one step, or delivers its step, or loses the answer.
  func step(_ index: Int) -> Bool {
    if let pending = movers[index].pending {
      // Sometimes it arrives twice, the second time much later.
      if chance(10) { late.append(pending) }
      let wasFrozen = sources[0].isFrozen(from: Self.firstSlot)
      let reply =
        pending.isForTarget ? applyToTarget(pending.bytes) : applyToSource(pending.bytes)
      if wasFrozen, !sources[0].isFrozen(from: Self.firstSlot) { thawed += 1 }
      if chance(15) { return false }
      movers[index].pending = nil
      movers[index].move.answered(integers(reply))
      return false
    }
    let store = sources[movers[index].replica]
    // Some hear of it later than others.
    if isCancelled || movers[index].round < round, chance(30) {
      movers[index].move.cancel(end: KeySlot.count)
    }
    switch movers[index].move.next(store, mayFreeze: chance(50)) {
    case .source(let bytes): movers[index].pending = (false, bytes)
    case .target(let bytes): movers[index].pending = (true, bytes)
    case .goOn, .wait: break
    case .done:
      #expect(movers[index].round == round, "a split that was taken back is said to be done")
      return true
    case .undone where movers[index].round == round:
      #expect(target.keyCount == 0 && !target.hasSlots && sources[0].endOfSlots == nil)
      (round, isCancelled) = (round + 1, false)
      movers.append(Mover(replica: 0, round: round))
    case .undone: break
    }
    return false
  }

  private func integers(_ reply: [UInt8]) -> [Int64]? {
    guard reply.first == UInt8(ascii: "*") else { return nil }
    return text(reply).split(separator: "\\r\\n").dropFirst().map { Int64($0.dropFirst())! }
  }

  /// A replica that lost its state gets that of another.
  func restore(_ shard: StoreShard) -> StoreShard {
    let copy = StoreShard(seed: 7, isSpare: chance(50))
    var source = shard.snapshot()
    var part = Reply()
    while true {
      part.removeAll()
      guard source.next(into: &part, byteCountTarget: 4096) else { break }
      do { try copy.restore(part.bytes.rawSpan) } catch { fail("\(error)") }
    }
    return copy
  }

  func clear(_ check: () -> Void = {}) {
    guard let end = sources[0].endWithLeftoverKeys else { return }
    #expect(end == Self.firstSlot)
    var position: UInt64 = 0
    repeat {
      let found = sources[0].leftoverKeys(from: position, count: 100)
      position = found.next
      _ = applyToSource(PackedCommand.move(.forget(end: end, found.keys)))
      check()
    } while position != 0
    _ = applyToSource(PackedCommand.move(.forget(end: end, [])))
  }
}

@Suite("Slots that move from one shard to another")
struct SlotMoveTests {
  @Test("a client that keeps retrying a write to a large key does not keep its slot frozen")
  func refusedWrites() {
    let world = SplitWorld(seed: 1)
    let key = Array("a".utf8)
    #expect(KeySlot(key.rawSpan).rawValue >= SplitWorld.firstSlot)
    world.command([Array("SET".utf8), key, Array(repeating: 1, count: 600_000)])
    world.movers = [.init(replica: 0)]
    let isDone = (0..<200).contains { _ in
      world.command([Array("APPEND".utf8), key, [2]])
      return world.step(0)
    }
    #expect(isDone && world.taken.refused > 0)
    world.command([Array("STRLEN".utf8), key])
  }

  /// Returns how many frozen splits were taken back before one was done.
  @discardableResult
  private func run(seed: UInt64, cancels: UInt32 = 0) -> Int {
    let world = SplitWorld(seed: seed)
    var commands = StateCommands(seed: seed + 1000)
    func change(_ count: Int) {
      for _ in 0..<count {
        var words = commands.next()
        // Which member goes depends on the log's slot, which is another one in each shard.
        if words[0] == Array("SPOP".utf8) { words[0] = Array("SMEMBERS".utf8) }
        world.command(words)
        if world.chance(10) { world.time += 3 }
      }
    }
    change(Int.random(in: 0..<3000, using: &world.random))
    world.movers = [.init(replica: 0)]
    var steps = 0
    while true {
      steps += 1
      guard steps < 20_000 else {
        world.fail("seed \(seed) comes to no end")
        return 0
      }
      if world.round < cancels, world.chance(world.sources[0].endOfSlots == nil ? 1 : 60) {
        world.isCancelled = true
      }
      change(Int.random(in: 0..<6, using: &world.random))
      // The newest is what the leader has; older ones are of those who took themselves for leaders.
      let isOld = world.movers.count > 1 && world.chance(20)
      let index =
        isOld
        ? Int.random(in: 0..<world.movers.count - 1, using: &world.random) : world.movers.count - 1
      if world.step(index) { break }
      if steps < 5_000, world.chance(2) {
        world.movers.append(
          .init(replica: Int.random(in: 0..<2, using: &world.random), round: world.round))
      }
      if world.chance(2), !world.late.isEmpty {
        let step = world.late.remove(at: Int.random(in: 0..<world.late.count, using: &world.random))
        _ = step.isForTarget ? world.applyToTarget(step.bytes) : world.applyToSource(step.bytes)
      }
      if world.chance(1) { world.sources[1] = world.restore(world.sources[0]) }
      if world.chance(1) { world.target = world.restore(world.target) }
      if steps < 300, world.chance(1), world.chance(20) { world.command([Array("FLUSHALL".utf8)]) }
    }
    #expect(world.sources[0].isFrozen(from: SplitWorld.firstSlot))
    // What comes too late changes nothing.
    for index in world.movers.indices {
      world.movers[index].move.cancel(end: KeySlot.count)
      world.movers[index].pending = nil
      guard world.movers[index].round == world.round else { continue }
      while !world.step(index) {}
    }
    for step in world.late {
      _ = step.isForTarget ? world.applyToTarget(step.bytes) : world.applyToSource(step.bytes)
    }
    change(200)
    world.clear()
    change(200)
    for _ in 0..<20 {
      world.time += 1
      for shard in world.sources + [world.target, world.whole] { shard.advance(to: world.time) }
    }
    let parts = world.sources[0].digest &+ world.target.digest
    #expect(parts == world.whole.digest, "seed \(seed): the keys of both are not those of one")
    #expect(world.sources[0].keyCount + world.target.keyCount == world.whole.keyCount)
    #expect(world.sources[0].digest == world.sources[1].digest)
    #expect(world.taken.target > 0)
    return world.thawed
  }

  @Test("sessions go along, and numbers of new ones are those of one shard alone")
  func sessions() {
    let world = SplitWorld(seed: 1)
    let open = { (reply: [UInt8]) in Int(text(reply).dropFirst().dropLast(4))! }
    let (lower, upper) = (0...SplitWorld.firstSlot - 1, SplitWorld.firstSlot...KeySlot.count - 1)
    let all = 0...KeySlot.count - 1
    let session = open(world.applyToSource(PackedCommand.session(in: all)))
    // A key of the upper half, and one of the lower.
    let once = { (sequence: Int, key: String) in
      let words = request("INCR", key)
      let span = words.rawSpan
      guard case .request = world.parser.parse(span) else { return [UInt8]() }
      return PackedCommand.once(
        numbers: [session, sequence, 1].map { Array(String($0).utf8) }, found(Array("INCR".utf8))!,
        world.parser.arguments(of: span), .v2)
    }
    #expect(text(world.applyToSource(once(1, "foo"))) == ":1\\r\\n")
    #expect(text(world.applyToSource(once(2, "bar"))) == ":1\\r\\n")
    world.movers = [.init(replica: 0)]
    while !world.sources[0].isFrozen(from: SplitWorld.firstSlot) { _ = world.step(0) }
    // Whoever takes over the slots will not be told of sessions that begin now.
    #expect(world.applyToSource(PackedCommand.session(in: upper)).first == 0)
    #expect(text(world.applyToSource(PackedCommand.session(in: all))).hasPrefix("-TRYAGAIN"))
    while !world.step(0) {}
    #expect(world.applyToSource(once(1, "foo")).first == 0)
    for _ in 0..<2 { #expect(text(world.applyToTarget(once(1, "foo"))) == ":1\\r\\n") }
    #expect(text(world.applyToTarget(once(3, "foo"))) == ":2\\r\\n")
    #expect(text(world.applyToSource(once(2, "bar"))) == ":1\\r\\n")
    #expect(open(world.applyToTarget(PackedCommand.session(in: upper))) > 1 << 48)
    #expect(open(world.applyToSource(PackedCommand.session(in: lower))) < 1 << 48)
  }

  @Test(
    "sessions that begin during the hand-over disturb nothing, and outlive those that went along")
  func manySessions() {
    let world = SplitWorld(seed: 1)
    let (lower, upper) = (0...SplitWorld.firstSlot - 1, SplitWorld.firstSlot...KeySlot.count - 1)
    let open = { (reply: [UInt8]) in Int(text(reply).dropFirst().dropLast(4))! }
    let once = { (session: Int, sequence: Int, key: String) in
      let words = request("GET", key)
      let span = words.rawSpan
      guard case .request = world.parser.parse(span) else { return [UInt8]() }
      return PackedCommand.once(
        numbers: [session, sequence, 1].map { Array(String($0).utf8) }, found(Array("GET".utf8))!,
        world.parser.arguments(of: span), .v2)
    }
    world.command(["SET", "foo", String(repeating: "v", count: 1000)].map { Array($0.utf8) })
    for _ in 0..<ClientSessions.sessionsMax {
      let session = open(world.applyToSource(PackedCommand.session(in: 0...KeySlot.count - 1)))
      _ = world.applyToSource(once(session, 1, "foo"))
    }
    world.movers = [.init(replica: 0)]
    while !world.sources[0].isFrozen(from: SplitWorld.firstSlot) { _ = world.step(0) }
    while !world.step(0) {
      _ = open(world.applyToSource(PackedCommand.session(in: lower)))
      if world.movers[0].move.isBeginning { return world.fail("all is copied once more") }
    }
    let sessions = (0..<2).map { _ in open(world.applyToTarget(PackedCommand.session(in: upper))) }
    for session in sessions {
      #expect(text(world.applyToTarget(once(session, 1, "foo"))).hasPrefix("$1000"))
    }
  }

  @Test("slots are handed over in the end, however many keys change during each step")
  func manyWriters() {
    let world = SplitWorld(seed: 1)
    world.movers = [.init(replica: 0)]
    for step in 0..<100 {
      for number in 0..<500 { world.command(bytes("SET {foo}\(number) \(step)")) }
      if world.step(0) { return }
    }
    world.fail("the split comes to no end")
  }

  @Test("each step fits into an entry of the log, however long elements and watched keys are")
  func largeSteps() {
    let world = SplitWorld(seed: 1)
    let most = StoreLimits.elementBytesMax
    func put(_ fieldBytes: Int, _ valueBytes: Int) -> String {
      let words = [
        Array("{foo}".utf8), [UInt8](repeating: 1, count: fieldBytes),
        [UInt8](repeating: 2, count: valueBytes),
      ]
      return text(
        world.applyToSource(PackedCommand.pack(found(Array("HSET".utf8))!, words, .v2)))
    }
    #expect(put(most / 2, most / 2 + 1).hasPrefix("-ERR string exceeds maximum allowed size"))
    #expect(put(most / 2, most / 2) == ":1\\r\\n")
    let watched = (0..<15).map { Array("{foo}\($0)".utf8) + [UInt8](repeating: 3, count: 500_000) }
    #expect(world.applyToSource(PackedCommand.watch(watched)).first == UInt8(ascii: "*"))
    world.movers = [.init(replica: 0)]
    while !world.step(0) {
      #expect(world.movers[0].pending?.bytes.count ?? 0 <= most + (1 << 20))
      // So it is among the last keys.
      if !world.sources[0].isFrozen(from: SplitWorld.firstSlot) { _ = put(1, 1) }
    }
  }

  @Test(
    "a SCAN finds every key that a split moves, also through a node that does not know of it yet",
    arguments: [0, 7, 20])
  func scanning(stepsBefore: Int) {
    let world = SplitWorld(seed: 1)
    let names = Set((0..<300).map { "key\($0)" })
    for name in names { world.command(bytes("SET \(name) 1")) }
    var split = SlotTable.Split(source: 0, target: 1, slot: SplitWorld.firstSlot)
    var table = SlotTable(foundingCount: 1, splits: [split])
    var (cursor, seen) = ("0", Set<String>())
    for step in 0..<200 {
      if step == stepsBefore {
        world.movers = [.init(replica: 0)]
        while !world.sources[0].isFrozen(from: SplitWorld.firstSlot) { _ = world.step(0) }
      }
      var reply = world.scan(from: cursor, table)
      if let back = ReturnedCommand(reply.rawSpan) {
        // The node keeps it until it knows who has the slots.
        while !world.step(0) {}
        split.isDone = true
        table = SlotTable(foundingCount: 1, splits: [split])
        reply = world.read(back.packed, from: table.shard(of: back.slot))
      }
      let lines = String(decoding: reply, as: UTF8.self).split(separator: "\r\n").map(String.init)
      guard lines.count >= 4 else { return world.fail("a SCAN is answered \(lines)") }
      cursor = lines[2]
      seen.formUnion(lines[4...].filter { !$0.hasPrefix("$") })
      if cursor == "0" { break }
    }
    #expect(cursor == "0" && seen == names, "\(seen.count) of \(names.count) keys")
  }

  @Test("no key counts twice while slots move, nor those of which the copies are left behind")
  func counting() {
    let world = SplitWorld(seed: 1)
    let size = PackedCommand.bare(found(bytes("DBSIZE")[0])!, .v2)
    func change(_ count: Int) {
      for _ in 0..<count {
        let key = "key\(Int.random(in: 0..<3000, using: &world.random))"
        let value = String(repeating: "v", count: Int.random(in: 0..<100, using: &world.random))
        let end = world.chance(50) ? " PX 2000" : ""
        world.command(bytes(world.chance(30) ? "DEL \(key)" : "SET \(key) v\(value)\(end)"))
      }
      world.time += 10
      for shard in world.sources + [world.target, world.whole] { shard.advance(to: world.time) }
    }
    func byteCount() -> Int { world.sources[1].ownBytes + world.target.ownBytes }
    func check() {
      #expect(byteCount() == world.whole.usedBytes)
      let counts = [
        world.read(PackedCommand.wide(size, end: SplitWorld.firstSlot), from: 0),
        world.read(size, from: 1),
      ].map { Int(text($0).dropFirst().dropLast(4))! }
      #expect(counts.reduce(0, +) == world.whole.keyCount)
      #expect(world.sources[0].keyCounts[0].keys == counts[0])
      let expiring = [world.sources[1], world.target].map(\.keyCounts[0].expiring)
      #expect(expiring.reduce(0, +) == world.whole.keyCounts[0].expiring)
    }
    for _ in 0..<100 { change(100) }
    world.movers = [.init(replica: 0)]
    while !world.step(0) {
      change(20)
      // One of them counts a little at a time.
      _ = world.sources[0].countDeparting()
      while world.sources[1].countDeparting() {}
      #expect(byteCount() <= world.whole.usedBytes)
    }
    while world.sources[0].countDeparting() {}
    check()
    // One that begins with a snapshot counts anew.
    world.sources[1] = world.restore(world.sources[0])
    while world.sources[1].countDeparting() {}
    world.clear {
      change(20)
      check()
    }
    #expect(world.sources[0].keyCount == world.sources[0].keyCounts[0].keys)
  }

  @Test("where a stream ends is asked of the shard that has it")
  func endsOfStreams() {
    let world = SplitWorld(seed: 1)
    world.command(bytes("XADD foo 1-1 f v"))
    world.movers = [.init(replica: 0)]
    while !world.sources[0].isFrozen(from: SplitWorld.firstSlot) { _ = world.step(0) }
    let query = PackedCommand.ends(of: bytes("foo"))
    #expect(ReturnedCommand(world.applyToSource(query).rawSpan)?.packed == query)
    while !world.step(0) {}
    #expect(text(world.applyToTarget(query)) == "*1\\r\\n$3\\r\\n1-1\\r\\n")
  }

  @Test(
    "every key is where it belongs, whoever moves them, and whatever comes late or twice",
    arguments: [0 as UInt64, 100, 200, 300])
  func moving(seed: UInt64) {
    for seed in seed..<seed + 7 { run(seed: seed) }
  }

  @Test("the same when splits are cancelled at any step, and the spare shard is used again")
  func cancelling() {
    let thawed = (400..<412).reduce(0) { $0 + run(seed: $1, cancels: 3) }
    #expect(thawed > 3)
  }

  /// A world of so many keys whose split is frozen, with what takes it back.
  private func frozen(keys: Set<String>) -> (world: SplitWorld, cancel: () -> Void) {
    let world = SplitWorld(seed: 1)
    for name in keys { world.command(bytes("SET \(name) 1")) }
    world.movers = [.init(replica: 0)]
    while !world.sources[0].isFrozen(from: SplitWorld.firstSlot) { _ = world.step(0) }
    world.movers = [.init(replica: 0)]
    world.movers[0].move.cancel(end: KeySlot.count)
    return (world, { while world.round == 0 { _ = world.step(0) } })
  }

  // Commands behind it in a pipeline may have been carried out in between.
  @Test("what was returned for a cancelled split does not follow the slots of a later one")
  func overtaken() throws {
    let (world, cancel) = frozen(keys: ["foo"])
    var map = ClusterMap(founders: [1], shardCount: 1)
    func change(_ lines: String...) {
      for line in lines {
        var reply = Reply()
        map.apply(Array(line.utf8).rawSpan, ApplyContext(group: 2, slot: 0, time: 0), reply: &reply)
        #expect(text(reply.bytes) == "+OK\\r\\n", "\(line)")
      }
    }
    let query = PackedCommand.ends(of: bytes("foo"))
    let returned = { ReturnedCommand(world.applyToSource(query).rawSpan) }
    let early = try #require(returned())
    change("split 0 1 8192", "cancel 0")
    #expect(!map.isOvertaken(early))
    cancel()
    while !world.step(1) {}
    let late = try #require(returned())
    #expect(late.packed == query && late.slot == early.slot)
    #expect(!map.isOvertaken(late), "by a map that knows nothing of its split yet")
    change("kept 1 0", "split 0 1 8192", "moved 1", "split 0 2 4096", "cancel 0", "kept 2 1")
    #expect(map.isOvertaken(early) && !map.isOvertaken(late))
  }
}
