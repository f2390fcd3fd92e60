import Testing

@testable import CycladesReplication

@Suite struct InboundProgressTests {
  @Test func onlyFramesAfterTheLastHeartbeatExcuseSilence() {
    var progress = InboundProgress()
    progress.byteCount = 10_000
    progress.noteHeartbeat(at: 100)
    let delays = [0, 5000, 5000].map { progress.sample(partialBytes: $0, now: 250) }
    #expect(delays == [0, 150, 0])
  }
}
