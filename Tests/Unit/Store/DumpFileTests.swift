import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("RDB files and SWAPDB")
struct DumpFileTests {
  private func filled(seed: UInt64, databases: [Int]) -> Harness {
    let call = Harness()
    var commands = StateCommands(seed: seed)
    for index in 0..<600 {
      call.database = databases[index % databases.count]
      _ = call.run(commands.next())
    }
    return call
  }

  /// The commands that recreate each key, by its stored name.
  private func keys(of call: Harness) -> [[UInt8]: [[[UInt8]]]] {
    var keys: [[UInt8]: [[[UInt8]]]] = [:]
    call.shard.forEachKey { keys[$0[0][1]] = $0 }
    return keys
  }

  private func download(_ id: Int64, part: Int?, from call: Harness) -> [UInt8] {
    var reply = Reply()
    let query = PackedCommand.download(id, part: part)
    call.shard.read(query.rawSpan, ApplyContext(group: 0, slot: 0, time: call.time), reply: &reply)
    return reply.bytes
  }

  @Test("a file has the keys of the moment at which its download began", arguments: 0..<2)
  func pointInTime(seed: UInt64) throws {
    let call = filled(seed: seed, databases: [0, 3])
    _ = call("SETRANGE", "long", "600000", "end")
    let expected = keys(of: call)
    var (writer, file) = (DumpFileWriter(functions: []), [UInt8]())
    for number in 0... {
      let reply = download(1, part: number, from: call)
      if reply.starts(with: "$-1".utf8) { break }
      let part = try #require(Node(parsing: reply)?.leaves.first)
      file += try writer.add(part, of: 0, slots: 0..<KeySlot.count)
      _ = call("FLUSHALL")
    }
    let (header, end) = writer.finish()
    var dump = try RedisDump(DumpReader(header + file.dropFirst(header.count) + end))
    let copy = Harness()
    copy.time = call.time
    while let key = try dump.next() {
      _ = copy.shard.shard.make(by: key.commands, time: Int64(call.time), slot: 0, isLogged: true)
    }
    #expect(keys(of: copy) == expected)
  }

  @Test("a download that was interrupted or abandoned fails, and frees the shard for another")
  func interrupted() {
    let call = filled(seed: 0, databases: [0])
    func isRefused(_ id: Int64, _ part: Int) -> Bool {
      download(id, part: part, from: call).starts(with: "-TRYAGAIN".utf8)
    }
    #expect(!isRefused(1, 0) && isRefused(2, 0) && isRefused(2, 1) && isRefused(1, 2))
    #expect(!isRefused(2, 0))
    for _ in 0..<2 { call.shard.dropIdleDownload() }
    #expect(isRefused(2, 1) && !isRefused(3, 0))
    _ = call.shard.snapshot()
    #expect(isRefused(3, 1))
  }

  @Test("a download goes on after its shard was merged into another")
  func merged() throws {
    let call = filled(seed: 0, databases: [0])
    let keyCount = call.shard.keyCount
    var scanner = CopyScanner(slots: 0..<0)
    for number in 0... {
      let reply = download(1, part: number, from: call)
      if reply.starts(with: "$-1".utf8) { break }
      try #require(reply.first == UInt8(ascii: "$"))
      scanner.take(try #require(Node(parsing: reply)?.leaves.first))
      if number == 0 {
        KeyReassigner(store: call.shard).surrender(Reassignment(slots: 0..<KeySlot.count, round: 0))
      }
    }
    #expect(scanner.foreignKeyCount == keyCount && keyCount > 0 && !call.shard.hasSlots)
  }

  @Test("a stream element that Redis 7.0 would misread gets an RDB version that it refuses")
  func ambiguousBackLength() throws {
    let call = Harness()
    for (size, backLength, format) in [(16_378, [0x7f, 0xff], 11), (16_379, [1, 0x80, 0x80], 10)] {
      _ = call("XADD", "\(size)", "1-0", "a", String(repeating: "x", count: size))
      let payload = try #require(Node(parsing: call.run(bytes("DUMP \(size)")))?.leaves.first)
      let end = try #require(payload.dropLast(10).lastIndex(of: UInt8(ascii: "x")))
      #expect(payload[(end + 1)...].map(Int.init).starts(with: backLength))
      #expect(Int(payload[payload.count - 10]) == format)
    }
  }

  @Test("SWAPDB exchanges all keys of two databases, and leaves the others")
  func swap() {
    let call = filled(seed: 1, databases: [0, 1, 2])
    func databases() -> [[[UInt8]: [UInt8]]] {
      (0..<3).map { database in
        call.database = database
        let names = Node(parsing: call.run(bytes("KEYS *")))?.leaves ?? []
        return names.reduce(into: [:]) { values, name in
          values[name] = bytes("DUMP PEXPIRETIME").flatMap { call.run([$0, name]) }
        }
      }
    }
    let before = databases()
    #expect(before[0].keys.contains { before[2][$0] != nil }, "some names are in both")
    #expect(call("SWAPDB", "0", "2") == "+OK\r\n")
    #expect(databases() == before.reversed())
    #expect(call("SWAPDB", "0", "16") == "-ERR DB index is out of range\r\n")
    #expect(call("SWAPDB", "0", "x") == "-ERR invalid second DB index\r\n")
    #expect(Harness(clusterVersion: .v2)("SWAPDB", "0", "1").hasPrefix("-ERR"))
  }
}
