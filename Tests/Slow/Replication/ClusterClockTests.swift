import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// Knows the time that its log has come to.
private struct Dated: StateMachine {
  var time: UInt64 = 0

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
  func snapshot() -> any SnapshotSource { WholeSnapshot(bytes(time)) }
  mutating func restore(_ part: RawSpan) throws { time = part.littleEndianInteger() ?? 0 }
  mutating func advance(to time: UInt64) { self.time = time }
}

@Suite("The clocks of a cluster")
struct ClusterClockTests {
  private static let hour: UInt64 = 3_600_000
  private static let wall: UInt64 = 1_800_000_000_000
  private let start = Instant(nanoseconds: 7_000_000_000)

  /// Node 1's view of clocks that are wrong by so many milliseconds, its own being the first.
  private func clock(_ offsets: Int64...) -> ClusterClock {
    var clock = ClusterClock(of: 1)
    for (index, offset) in offsets.enumerated() {
      clock.hear(
        UInt64(Int64(Self.wall) + offset), from: NodeID(UInt32(index + 1)), at: start)
    }
    return clock
  }

  @Test("a node's own clock counts as long as most agree with it, and else theirs")
  func majority() {
    let hour = Int64(Self.hour)
    let cases: [(ClusterClock, own: Int64, time: Int64)] = [
      (ClusterClock(of: 1), hour, hour), (clock(hour), hour, hour),
      (clock(-100, 0, 0), -100, -100), (clock(hour, 0, 0), hour, 0), (clock(-hour, 0, 0), -hour, 0),
      (clock(20, hour, 0), 20, 20), (clock(20, -hour, 0), 20, 20),
      // Of two nobody knows which is right.
      (clock(hour, 0), hour, 0), (clock(0, hour), 0, 0), (clock(hour, 0, 0, hour), hour, 0),
    ]
    for (clock, own, time) in cases {
      let later = start + .seconds(5)
      let found = clock.time(UInt64(Int64(Self.wall) + 5000 + own), at: later)
      #expect(Int64(found) - Int64(Self.wall) - 5000 == time)
    }
  }

  @Test("wrong clocks are named, and a node's own when that has lasted")
  func errors() {
    var clock = clock(Int64(Self.hour), 0, 300, -7_200_000)
    #expect(clock.errors == [1: 3600, 4: -7200])
    for second in 0...12 {
      #expect((clock.lastingError(at: start + .seconds(second)) != nil) == (second >= 10))
      clock.hear(
        Self.wall + Self.hour + UInt64(second) * 1000, from: 1, at: start + .seconds(second))
    }
    clock.hear(Self.wall + 13_000, from: 1, at: start + .seconds(13))
    #expect(clock.errors == [4: -7200] && clock.lastingError(at: start + .seconds(60)) == nil)
  }

  @Test("what is no time says nothing, and neither does a node that was last heard long ago")
  func silence() {
    var clock = clock(0)
    for time in [0, 1 << 48, .max] as [UInt64] { clock.hear(time, from: 2, at: start) }
    clock.hear(Self.wall - Self.hour, from: 3, at: start)
    #expect(clock.time(Self.wall, at: start) == Self.wall - Self.hour)
    clock.hear(Self.wall + 2 * Self.hour, from: 1, at: start + .seconds(7200))
    #expect(
      clock.time(Self.wall + 2 * Self.hour, at: start + .seconds(7200))
        == Self.wall + 2 * Self.hour)
  }

  @Test(
    "a leader whose clock is wrong, also since before its start, does not set the log's time",
    arguments: [7200, -7200])
  func wrongLeader(seconds: Int) throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3)) { _ in Dated() }
    trio.world.setClock(of: 0, offset: .seconds(seconds), drift: 0)
    // Before the first command the log has no time.
    try trio.run(for: .seconds(1))
    trio.submit()
    for isNew in [false, true] {
      if isNew { try trio.crash(0, isSilent: false) }
      for _ in 0..<50 {
        try trio.run(for: .milliseconds(100))
        trio.submit()
        for host in trio.hosts {
          let time = (host.machine(of: 0) as? Dated)?.time ?? 0
          #expect(abs(Int64(time) - Int64(trio.reactors[1].wallClockMilliseconds)) < 5000)
        }
      }
      #expect(trio.hosts[0].leader(of: 0) == 1)
      #expect(trio.hosts.allSatisfy { abs(($0.clockErrors[1] ?? 0) - seconds) <= 1 })
    }
    try trio.stop()
  }

  @Test("a simulated clock that is slow never goes back, which would make log time jump")
  func slowClock() throws {
    let world = World(World.Options(seed: 1, hosts: 1))
    world.setClock(of: 0, offset: .zero, drift: -700_000)
    var configuration = ReactorConfiguration()
    configuration.residence = Residence(world, host: 0)
    let reactor = try Reactor(configuration, logger: quietLogger())
    try reactor.begin()
    defer { reactor.end() }
    for _ in 0..<30 {
      let before = reactor.clock
      _ = world.advance(until: world.now + .nanoseconds(100))
      #expect(reactor.clock - before == .nanoseconds(30))
    }
  }

  @Test("where all clocks were ahead the log is so for twice as long, and says by how much")
  func allAhead() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3)) { _ in Dated() }
    func ahead() -> [Int] { trio.hosts.map { $0.groups[0].secondsAhead } }
    #expect(ahead() == [0, 0, 0])
    for offset in [100, 0] {
      for host in 0..<3 { trio.world.setClock(of: host, offset: .seconds(offset), drift: 0) }
      try trio.run(for: .milliseconds(200))
      trio.submit()
      try trio.run(for: .milliseconds(200))
    }
    #expect(ahead().allSatisfy { (98...100).contains($0) })
    try trio.run(for: .seconds(100))
    #expect(ahead().allSatisfy { (48...50).contains($0) })
    try trio.run(for: .seconds(100))
    #expect(ahead() == [0, 0, 0])
    try trio.stop()
  }
}
