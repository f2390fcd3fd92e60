import Testing

@testable import CycladesReplication

@Suite("When a leader holds small requests for the next entry")
struct CommitWaitTests {
  @Test("only while they come from many nodes")
  func origins() {
    var origins = RequestOrigins()
    for (nodeCount, areMany) in [(5, false), (12, true), (3, false)] {
      for request in 0..<64 { origins.note(UInt32(1000 + request % nodeCount)) }
      #expect(origins.areMany == areMany)
    }
  }

  @Test("for the time of a commit, and briefly on a stalled disk")
  func duration() {
    var wait = CommitWait()
    for _ in 0..<200 { wait.noteWrite(groupCount: 1, lasting: 1_000_000) }
    #expect(wait.nanoseconds(hasManyOrigins: false) == 0)
    #expect(wait.nanoseconds(hasManyOrigins: true) / 1000 == 4000)
    for _ in 0..<200 { wait.noteWrite(groupCount: 16, lasting: 1_000_000_000) }
    #expect(wait.nanoseconds(hasManyOrigins: false) == 20_000_000)
  }
}
