import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Long answers")
struct LongAnswerTests {
  /// The most bytes that were there before a query was answered.
  final class Mark {
    var byteCount = 0
  }

  /// Answers every query with 6 MB.
  struct Archive: StateMachine {
    let mark: Mark

    mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {}

    func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
      mark.byteCount = max(mark.byteCount, reply.byteCount)
      reply.append(contentsOf: [UInt8](repeating: 7, count: 6 << 20))
    }

    func snapshot() -> any SnapshotSource { WholeSnapshot([]) }
    mutating func restore(_ part: RawSpan) throws {}
  }

  @Test("queries of one turn whose answers are long are answered by and by", arguments: [0, 1])
  func parts(host: Int) throws {
    let mark = Mark()
    let trio = try Trio(World.Options(seed: 1, hosts: 3)) { _ in Archive(mark: mark) }
    for _ in 0..<12 { trio.submit(isWrite: false, at: host) }
    try trio.run(for: .seconds(2))
    #expect(trio.times.count == 12)
    #expect((12 << 20..<24 << 20).contains(mark.byteCount), "\(mark.byteCount)")
    try trio.stop()
  }
}
