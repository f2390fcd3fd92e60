import CycladesPaxos
import CycladesTransport
import Synchronization
import Testing

@testable import CycladesReplication

/// Holds one value for as many milliseconds as the command says; a query answers what is left.
private struct Fuse: StateMachine {
  var deadline: UInt64?

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    deadline = context.time + (command.littleEndianInteger(as: UInt64.self) ?? 0)
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    if let deadline { precondition(deadline > context.time, "an overdue value was still there") }
    reply.append(littleEndian: deadline.map { $0 - context.time } ?? 0)
  }

  func snapshot() -> any SnapshotSource { WholeSnapshot(bytes(deadline ?? 0)) }

  mutating func restore(_ part: RawSpan) throws {
    deadline = part.littleEndianInteger().flatMap { $0 == 0 ? nil : $0 }
  }

  var nextDeadline: UInt64? { deadline }

  mutating func advance(to time: UInt64) {
    if let deadline, deadline <= time { self.deadline = nil }
  }
}

@Suite("Log time", .serialized, .timeLimit(.minutes(1)))
struct LogTimeTests {
  @Test("time that is ahead of the clocks goes on at half their speed, until they have caught up")
  func ahead() {
    let start = Instant(nanoseconds: 5_000_000_000)
    func after(_ milliseconds: Int) -> Instant { start + .milliseconds(milliseconds) }
    var clock = LogClock()
    let wall: UInt64 = 1_800_000_000_000
    clock.note(wall, at: start)
    #expect(clock.time(wall + 10, at: after(10)) == wall + 10)
    // An entry of a leader whose clock is an hour ahead. Then others follow it closely, in the time that they are
    // given here.
    var time = wall + 3_600_000
    clock.note(time, at: after(20))
    for step in 1...4000 {
      let now = after(20) + .microseconds(step * 250)
      let next = clock.time(wall + 20 + UInt64(step) / 4, at: now)
      #expect(next >= time)
      time = next
      clock.note(time, at: now + .microseconds(100))
    }
    #expect((wall + 3_600_495...wall + 3_600_500).contains(time))
    #expect(clock.time(wall + 30_000_000, at: after(30_000_000)) == wall + 30_000_000)
  }

  @Test("a lifetime runs down and ends, though nothing is written")
  func runsDown() async throws {
    let cluster = try CounterCluster()
    var replicas: [Replica] = []
    for configuration in cluster.configurations {
      replicas.append(
        try await Replica.start(configuration, logger: quietLogger()) { Fuse() })
    }
    _ = try await replicas[0].propose(bytes(4000))
    let early = integer(try await replicas[1].read([]))
    #expect(early > 0 && early <= 4000)
    try await Task.sleep(for: .milliseconds(200))
    let later = integer(try await replicas[2].read([]))
    #expect(later + 150 <= early)
    // The machine may be slow, but what has ended has ended for everybody.
    var left = later
    while left > 0 {
      try await Task.sleep(for: .milliseconds(100))
      let now = integer(try await replicas[0].read([]))
      #expect(now < left)
      for replica in replicas {
        #expect(integer(try await replica.read([], from: .here)) <= now, "nothing comes back")
      }
      left = now
    }
    for replica in replicas { #expect(integer(try await replica.read([])) == 0) }
    for replica in replicas { await replica.stop() }
  }

  /// Takes in a value from a group whose log is an hour ahead, where it has a moment left.
  private struct Newcomer: StateMachine {
    var deadline: UInt64?
    var timeElsewhere: UInt64 = 0

    mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
      timeElsewhere = context.time + 3_600_000
      deadline = timeElsewhere + 100
    }

    func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
      reply.append(littleEndian: UInt64(deadline == nil ? 0 : 1))
    }

    func snapshot() -> any SnapshotSource { WholeSnapshot([]) }
    mutating func restore(_ part: RawSpan) throws {}

    var nextDeadline: UInt64? { deadline }

    mutating func advance(to time: UInt64) {
      if let deadline, deadline <= time { self.deadline = nil }
    }
  }

  @Test("what came from a group whose log is ahead ends when it would have ended there")
  func elsewhere() async throws {
    let cluster = try CounterCluster()
    var replicas: [Replica] = []
    for configuration in cluster.configurations {
      replicas.append(
        try await Replica.start(configuration, logger: quietLogger()) { Newcomer() })
    }
    _ = try await replicas[0].propose([])
    var isThere = true
    for _ in 0..<200 where isThere {
      isThere = integer(try await replicas[1].read([])) == 1
      if isThere { try await Task.sleep(for: .milliseconds(20)) }
    }
    #expect(!isThere)
    for replica in replicas { await replica.stop() }
  }

  /// Many things that end at once, of which each entry takes away one.
  private struct Fuses: StateMachine {
    static let left = Mutex<[UInt32: Int]>([:])
    let node: UInt32
    var deadlines: [UInt64] = []
    var time: UInt64 = 0

    mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
      deadlines = Array(repeating: context.time + 100, count: 40)
    }

    func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
    func snapshot() -> any SnapshotSource { WholeSnapshot([]) }
    mutating func restore(_ part: RawSpan) throws {}

    var nextDeadline: UInt64? { deadlines.last.map { max($0, time + 1) } }

    mutating func advance(to time: UInt64) {
      self.time = time
      if let last = deadlines.last, last <= time { deadlines.removeLast() }
      Self.left.withLock { [node, count = deadlines.count] in $0[node] = count }
    }
  }

  @Test(
    "what has ended goes on all replicas, a part with each entry, though nobody writes or reads")
  func sweeps() async throws {
    let cluster = try CounterCluster()
    var replicas: [Replica] = []
    for configuration in cluster.configurations {
      let node = configuration.node.rawValue
      replicas.append(
        try await Replica.start(configuration, logger: quietLogger()) { Fuses(node: node) })
    }
    _ = try await replicas[0].propose([])
    for _ in 0..<1000 {
      if Fuses.left.withLock({ $0.count == 3 && $0.values.allSatisfy { $0 == 0 } }) { break }
      try await Task.sleep(for: .milliseconds(10))
    }
    #expect(Fuses.left.withLock { $0 } == [1: 0, 2: 0, 3: 0])
    for replica in replicas { await replica.stop() }
  }
}
