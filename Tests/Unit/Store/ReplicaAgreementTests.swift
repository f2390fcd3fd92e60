import CycladesStateMachine
import CycladesSimulator
import Testing

@testable import CycladesStore

@Suite("A restored replica gives the same bytes as one that applied the whole log")
struct ReplicaAgreementTests {
  private static let keys = bytes("set hash zset list stream")

  /// Collections of many leaves, which were split in the middle and thinned out.
  private func grown(_ version: ClusterVersion = .latest) -> Harness {
    let call = Harness(clusterVersion: version)
    for number in (0..<600).map({ "\($0 * 7919 % 601)" }) {
      _ = call("SADD", "set", "member" + number)
      _ = call("HSET", "hash", "field" + number, number)
      _ = call("ZADD", "zset", number, "member" + number)
      _ = call(number.count == 3 ? "LPUSH" : "RPUSH", "list", "element" + number)
      _ = call("XADD", "stream", "*", "field", number)
      _ = call("SET", "key" + number, number)
    }
    _ = call("LTRIM", "list", "7", "-9")
    _ = call("XTRIM", "stream", "MAXLEN", "555")
    return call
  }

  private func lent(_ key: [UInt8], by call: Harness) -> [UInt8] {
    var records = Reply()
    call.shard.shard.append(Loan(key: key), to: &records)
    return records.bytes
  }

  private func snapshot(of call: Harness, partBytes: Int = 1 << 16) -> [UInt8] {
    var (source, all) = (call.shard.snapshot(), Reply())
    while source.next(into: &all, byteCountTarget: partBytes) {}
    return all.bytes
  }

  private func apply(_ packed: [UInt8], to call: Harness) -> Reply {
    var reply = Reply()
    call.slot += 1
    call.shard.apply(
      packed.rawSpan, ApplyContext(group: 0, slot: call.slot, time: call.time), reply: &reply)
    return reply
  }

  @Test("values that cross shards", arguments: [1, 700, 1 << 20])
  func transfers(pieceBytes: Int) throws {
    let original = grown()
    let restored = try original.restored()
    var knobs = Knobs()
    knobs.transferPieceBytes = pieceBytes
    Knobs.$current.withValue(knobs) {
      for key in Self.keys {
        let values = lent(key, by: original)
        #expect(values == lent(key, by: restored), "\(text(key))")
        let target = Harness()
        let isSound = target.shard.shard.install(values)
        #expect(isSound)
        #expect(target.run([bytes("DUMP")[0], key]) == original.run([bytes("DUMP")[0], key]))
      }
    }
  }

  @Test("snapshots, also with watched keys and field TTLs", arguments: [100, 1 << 16])
  func snapshots(partBytes: Int) throws {
    let original = grown()
    _ = original("HEXPIRE", "hash", "100", "FIELDS", "2", "field1", "field2")
    let watched = (0..<50).map { Array("key\($0)".utf8) }
    _ = apply(PackedCommand.pack(code: PackedCommand.watchCode, watched, .v2), to: original)
    let restored = try original.restored()
    let isSame =
      snapshot(of: original, partBytes: partBytes) == snapshot(of: restored, partBytes: partBytes)
    #expect(isSame)
  }

  @Test(
    "random commands, on replicas whose leaves have different sizes",
    arguments: 1...2 as ClosedRange<UInt64>)
  func randomCommands(seed: UInt64) throws {
    let original = Harness()
    for command in RandomCommands.foundation { _ = original.run(command) }
    var restored = try original.restored()
    var commands = RandomCommands(seed: seed, isCurrent: true) { _ in
      true
    } admits: { _ in
      true
    }
    for round in 1...1500 {
      let command = commands.next(time: Int64(original.time))
      // A transaction is logged, even if it only reads.
      let reply = StoreShard.withLeaves(of: 40) { original.transaction([command]) }
      try #require(restored.transaction([command]) == reply, "\(command.map(text))")
      if round % 300 == 0 { restored = try restored.restored() }
    }
    let isSame = snapshot(of: original) == snapshot(of: restored)
    #expect(isSame)
  }

  @Test("a SCAN in the log, although the tables have different sizes")
  func loggedScan() throws {
    let original = grown()
    for number in 20..<601 { _ = original("DEL", "key\(number)") }
    let restored = try original.restored()
    for count in 1...12 {
      let scan = PackedCommand.pack(found(bytes("scan")[0])!, bytes("0 COUNT \(count) 0"), .v2)
      #expect(apply(scan, to: original).bytes == apply(scan, to: restored).bytes)
    }
  }

  @Test("version 5 keeps its pieces and sits out audits, and the upgrade removes what differs")
  func upgrade() throws {
    let original = grown(.v5)
    #expect(original.shard.isComparable, "a shard that was always alone has transferred nothing")
    original.shard.shard.ownership.assignment.slots = 0..<KeySlot.count
    let restored = try original.restored()
    #expect(lent(Self.keys[0], by: original) != lent(Self.keys[0], by: restored))
    for call in [original, restored] {
      let values = Self.keys.flatMap { lent($0, by: call) }
      var state = TransactionState()
      state.record(Decision(writeBacks: [WriteBack(keys: Self.keys, values: values)]))
      call.shard.participant.restore(state)
      #expect(!call.shard.isComparable)
      #expect(apply(PackedCommand.upgrade(to: .v6), to: call).restartsDigest)
      #expect(call.shard.isComparable)
      #expect(!apply(PackedCommand.upgrade(to: .v6), to: call).restartsDigest)
      let recut = call.shard.participant.snapshot().verdict(on: TransactionID())?.writeBacks[0]
        .values
      #expect(recut == Self.keys.flatMap { lent($0, by: original) })
    }
    let isSame = snapshot(of: original) == snapshot(of: restored)
    #expect(isSame)
  }
}
