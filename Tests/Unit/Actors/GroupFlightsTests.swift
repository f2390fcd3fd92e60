import CycladesTransport
import Testing

@testable import CycladesActors

@Suite struct GroupFlightsTests {
  private let start = Instant(nanoseconds: 0)

  @Test func laterShardsWaitForTheWholeFlightOfTheirGroup() {
    var flights = GroupFlights(shardCount: 8)
    let tickets = [0, 2].compactMap { flights.board($0, in: 0, at: start) }
    flights.endFlush()
    let later = [(4, 0), (4, 0), (1, 1)].map { flights.board($0, in: $1, at: start) != nil }
    #expect(later == [false, false, true])
    let woken = tickets.map { flights.land($0) }
    #expect(woken == [[], [4]])
  }

  @Test func aStuckFlightHoldsUpOthersOnlyOnce() {
    var flights = GroupFlights(shardCount: 8)
    let stuck = flights.board(0, in: 0, at: start)!
    flights.endFlush()
    _ = flights.board(2, in: 0, at: start)
    let woken = [start, start + GroupFlights.waitMax].map { flights.expire(at: $0) }
    #expect(woken == [[], [2]])
    let next = flights.board(2, in: 0, at: start)!
    flights.endFlush()
    _ = flights.board(4, in: 0, at: start)
    let landed = [stuck, next].map { flights.land($0) }
    #expect(landed == [[], [4]])
  }
}
