import CycladesTransport
import Testing

@testable import CycladesActors

@Suite struct GroupCommitTests {
  private let start = Instant(nanoseconds: 0)

  @Test func laterShardsWaitForTheWholeRoundOfTheirGroup() {
    var commit = GroupCommit(shardCount: 8)
    let rounds = [0, 2].compactMap { commit.join($0, in: 0, at: start) }
    commit.endFlush()
    let later = [(4, 0), (4, 0), (1, 1)].map { commit.join($0, in: $1, at: start) != nil }
    #expect(later == [false, false, true])
    let woken = rounds.map { commit.leave($0) }
    #expect(woken == [[], [4]])
  }

  @Test func aStuckRoundHoldsUpOthersOnlyOnce() {
    var commit = GroupCommit(shardCount: 8)
    let stuck = commit.join(0, in: 0, at: start)!
    commit.endFlush()
    _ = commit.join(2, in: 0, at: start)
    let woken = [start, start + GroupCommit.waitMax].map { commit.expire(at: $0) }
    #expect(woken == [[], [2]])
    let next = commit.join(2, in: 0, at: start)!
    commit.endFlush()
    _ = commit.join(4, in: 0, at: start)
    let left = [stuck, next].map { commit.leave($0) }
    #expect(left == [[], [4]])
  }
}
