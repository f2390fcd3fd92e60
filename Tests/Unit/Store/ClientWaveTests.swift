import CycladesTransport
import Testing

@testable import CycladesStore

@Suite("Waiting for the clients of a batch")
struct ClientWaveTests {
  @Test(
    "batches wait only for many clients that come back",
    arguments: [(10, 10, 100), (10, 2, 7), (3, 3, 0)])
  func waits(served: Int, returning: Int, expected: Int) {
    var (wave, now, waitCount) = (ClientWave(), Instant(nanoseconds: 0), 0)
    for _ in 0..<100 {
      let delay = wave.served(served, waiting: 0, took: .milliseconds(2), at: now)
      if wave.shouldWait(having: 1, at: now) { waitCount += 1 }
      now = now + (delay ?? .zero)
      let waitsLonger = wave.shouldWait(having: returning, at: now)
      #expect(!waitsLonger)
    }
    #expect(waitCount == expected)
  }
}
