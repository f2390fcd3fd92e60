import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Memory that entries share and reuse")
struct ReuseTests {
  private let arena = FrameArena(BufferPool(budgetBytes: 8 << 20))

  @Test("small frames share blocks without overlapping, and give them back")
  func frames() throws {
    let contents = (0..<200).map { [UInt8](repeating: UInt8($0), count: 100 + $0) }
    var frames = try contents.map { try arena.allocate($0.count) }
    for (frame, content) in zip(frames, contents) { frame.write(content.rawSpan, at: 0) }
    #expect(frames.map { $0.span.array } == contents)
    #expect(arena.pool.statistics.takes == 3)
    frames = []
    #expect(arena.pool.statistics.takenBlocks == 1)
  }

  @Test("a payload is reused only when nothing else refers to it")
  func payloads() throws {
    let pool = PayloadPool()
    func make(_ size: Int) throws -> EntryPayload {
      pool.make(.init(unsealed: try arena.allocate(size), count: 1, time: UInt64(size), cluster: 1))
    }
    var payload = try make(200)
    var holders = [payload]
    pool.recycle(&payload)
    #expect(try make(300) !== holders[0])
    holders = []
    pool.recycle(&payload)
    #expect(try make(400) === payload)
    #expect(payload.byteCount == 400 && payload.time == 400)
  }

  @Test("a copy of the sessions for a snapshot keeps its replies while their arrays are reused")
  func replies() {
    func request(_ sequence: UInt64) -> RequestHeader {
      RequestHeader(
        size: 40, count: 1, session: 1, sequence: sequence, floor: sequence / 4 * 4, origin: 1)
    }
    var table = SessionTable()
    var copies: [SessionTable] = []
    for sequence in UInt64(1)...20 {
      #expect(table.admit(request(sequence), slot: sequence) == .apply)
      #expect(table.record(request(sequence), replies: bytes(sequence)) == bytes(sequence))
      copies.append(table)
    }
    for sequence in UInt64(1)...20 {
      let verdict = copies[Int(sequence) - 1].admit(request(sequence), slot: 30)
      #expect(verdict == .replay(bytes(sequence)))
    }
  }
}
