import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer

@Suite("Times of commands")
struct CommandTimesTests {
  private static let set = Command.all.first { $0.name == "set" }!

  /// Times as if SET had taken so many microseconds each time.
  private func times(_ microseconds: some Sequence<UInt64>) -> CommandTimes {
    var times = CommandTimes()
    for time in microseconds {
      times.completed(
        Self.set.code, startedAt: 5000, at: Instant(nanoseconds: 5000 + time * 1000 + 999))
    }
    return times
  }

  @Test("percentiles are never too low, and at most a quarter too high")
  func percentiles() throws {
    for scale: UInt64 in [1, 7, 1000, 50_000] {
      let row = try #require(times((1...1000).map { $0 * scale }).called.first)
      #expect(row.command === Self.set && row.calls == 1000)
      #expect(row.microseconds == scale * 500_500)
      for share: UInt64 in [1, 500, 990, 999, 1000] {
        let exact = share * scale
        #expect(row.perMille(share) >= exact)
        #expect(row.perMille(share) <= exact + exact / 4)
      }
    }
  }

  @Test("a histogram counts what took less than each power of two")
  func histogram() throws {
    let row = try #require(times([0, 0, 1, 3, 3, 4, 1000, 1024]).called.first)
    #expect(row.histogram.map(\.microseconds) == [1, 2, 4, 8, 1024, 2048])
    #expect(row.histogram.map(\.count) == [2, 3, 5, 6, 7, 8])
  }

  @Test("times beyond two minutes count as two minutes")
  func endless() throws {
    let row = try #require(times([.max / 2000]).called.first)
    #expect(row.perMille(500) == (1 << 27) - 1)
  }

  @Test("reactors' times add up")
  func sum() throws {
    var all = times([1, 2])
    all.began(Self.set.code)
    all.add(times([2, 3, 4]))
    let row = try #require(all.called.first)
    #expect(row.calls == 6 && row.replyCount == 5 && row.microseconds == 12)
  }
}
