import CycladesPaxos
import CycladesTransport
import Glibc
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// Keeps every command in full, so that a state has many parts; a query answers how many, and a
/// checksum of them in order.
private struct Journal: StateMachine {
  private(set) var commands: [[UInt8]] = []

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    commands.append([UInt8](copying: command))
    reply.append(littleEndian: UInt64(commands.count))
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    var digest = UInt64(commands.count)
    for command in commands {
      for byte in command { digest = (digest ^ UInt64(byte)) &* 0x100_0000_01b3 }
    }
    reply.append(littleEndian: UInt64(commands.count))
    reply.append(littleEndian: digest)
  }

  func snapshot() -> any SnapshotSource { Source(commands: commands[...]) }

  mutating func restore(_ part: RawSpan) throws {
    guard SizedItems.count(part) != nil else { throw ReplicationError(.damagedLog, "no journal") }
    _ = SizedItems.forEach(part) { commands.append([UInt8](copying: $0)) }
  }

  private struct Source: SnapshotSource {
    var commands: ArraySlice<[UInt8]>

    mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
      guard !commands.isEmpty else { return false }
      while part.byteCount < byteCountTarget, let command = commands.popFirst() {
        part.append(littleEndian: UInt32(command.count))
        part.append(contentsOf: command)
      }
      return true
    }
  }
}

/// A state that is large from the first command on, and whose snapshot has one part.
private struct Ballast: StateMachine {
  private(set) var bytes: [UInt8] = []

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    if bytes.isEmpty { bytes = [UInt8](repeating: 7, count: 70 << 20) }
    bytes[bytes.count - 1] &+= 1
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    reply.append(littleEndian: bytes.count)
    reply.append(bytes.last ?? 0)
  }

  func snapshot() -> any SnapshotSource { WholeSnapshot(bytes) }

  mutating func restore(_ part: RawSpan) throws {
    guard bytes.isEmpty else { throw ReplicationError(.damagedLog, "a second part") }
    bytes = [UInt8](copying: part)
  }
}

/// Always has the same state.
private struct Pad: StateMachine {
  static let byteCount = 200 << 10

  var snapshotByteCount: Int? { Self.byteCount }

  func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {}

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}

  func snapshot() -> any SnapshotSource {
    WholeSnapshot([UInt8](repeating: 7, count: Self.byteCount))
  }

  func restore(_ part: RawSpan) {}
}

private final class OtherReactors: SiblingHosts {
  static let snapshotBytes = 1000

  func pass(_ frame: Bytes, from peer: NodeID, incarnation: UInt64, to host: Int) {}

  func introduce(_ hello: PeerHello) {}

  func totals(snapshotBytes: Int, logBytes: Int) -> (snapshotBytes: Int, logBytes: Int) {
    (snapshotBytes + Self.snapshotBytes, logBytes)
  }
}

@Suite("Snapshots", .serialized, .timeLimit(.minutes(3)))
final class SnapshotTests {
  /// Has the folders, which go away with the test.
  private var made: CounterCluster?

  /// A cluster whose log is cut after a few segments of 16 KiB.
  private func cluster(_ count: Int) throws -> [ReplicaConfiguration] {
    let cluster = try CounterCluster(count)
    made = cluster
    return cluster.configurations.map {
      var configuration = $0
      configuration.limits.segmentBytes = 16 << 10
      configuration.limits.logBytesTarget = 64 << 10
      return configuration
    }
  }

  private func start(_ configuration: ReplicaConfiguration) async throws -> Replica {
    try await Replica.start(configuration, logger: quietLogger()) { Journal() }
  }

  private func command(_ number: Int) -> [UInt8] {
    bytes(UInt64(number)) + [UInt8](repeating: UInt8(truncatingIfNeeded: number), count: 3000)
  }

  /// Waits until the log was cut, and no further snapshot is due.
  private func untilCut(_ replica: Replica) async throws -> LogStatus {
    while true {
      let status = try #require(await replica.logStatus())
      if status.snapshotsWritten > 0, status.byteCount <= max(64 << 10, 2 * status.snapshotBytes) {
        return status
      }
      try await Task.sleep(for: .milliseconds(10))
    }
  }

  @Test("the log is cut while commands go on, and a restart begins with the snapshot")
  func cut() async throws {
    let configuration = try cluster(1)[0]
    let replica = try await start(configuration)
    for number in 0..<300 { _ = try await replica.propose(command(number)) }
    let before = try await replica.read([])
    let status = try await untilCut(replica)
    #expect(status.snapshotsWritten > 0)
    #expect(status.snapshotBytes > 3000)
    await replica.stop()
    let names = try Files.names(in: configuration.directory)
    #expect(names.count { SnapshotFormat.parse($0) != nil } == 1)
    #expect(!names.contains(LogSegment.name(1)))
    let again = try await start(configuration)
    #expect(try await again.read([]) == before)
    #expect(integer(try await again.propose(command(300))) == 301)
    await again.stop()
  }

  @Test("a replica that missed what the log no longer has gets a snapshot")
  func laggard() async throws {
    let configurations = try cluster(3)
    var replicas: [Replica] = []
    for configuration in configurations { replicas.append(try await start(configuration)) }
    for number in 0..<5 { _ = try await replicas[0].propose(command(number)) }
    await replicas[2].stop()
    for number in 5..<400 { _ = try await replicas[0].propose(command(number)) }
    _ = try await untilCut(replicas[0])
    _ = try await untilCut(replicas[1])
    replicas[2] = try await start(configurations[2])
    for number in 400..<420 { _ = try await replicas[0].propose(command(number)) }
    try await level(replicas)
    #expect(try #require(await replicas[2].logStatus()).snapshotsInstalled >= 1)
    // It stands on what it was given: without the first replica, it is one of a majority.
    let expected = try await replicas[0].read([])
    await replicas[0].stop()
    #expect(try await replicas[2].read([]) == expected)
    #expect(integer(try await replicas[2].propose(command(420))) == 421)
    // And so it does after a restart.
    await replicas[2].stop()
    replicas[2] = try await start(configurations[2])
    #expect(integer(try await replicas[2].propose(command(421))) == 422)
    #expect(try await replicas[1].read([]) == replicas[2].read([]))
    await replicas[1].stop()
    await replicas[2].stop()
  }

  @Test("what waits for a quorum is not logged again without end, and is decided when there is one")
  func undecided() throws {
    var limits = HostLimits()
    limits.segmentBytes = 16 << 10
    limits.logBytesTarget = 64 << 10
    let trio = try Trio(World.Options(seed: 1, hosts: 3), limits: limits)
    for follower in 1...2 { trio.hosts[follower].stop() }
    for _ in 0..<20 {
      trio.submit(padding: 12 << 10)
      try trio.run(for: .milliseconds(5))
    }
    try trio.run(for: .seconds(1))
    let log = trio.hosts[0].storage!
    #expect(log.byteCount > 2 * limits.logBytesTarget)
    let written = log.counters.bytes
    try trio.run(for: .seconds(5))
    #expect(log.counters.bytes == written)
    try trio.restart(1)
    try trio.run(for: .seconds(5))
    for host in 0...1 { #expect(trio.count(0, at: host) == 20) }
    #expect(log.byteCount <= 2 * limits.logBytesTarget)
    try trio.stop()
  }

  @Test("nor is it on a disk that is short, where it takes more than one write")
  func undecidedOnShortDisk() throws {
    var limits = HostLimits()
    limits.segmentBytes = 16 << 10
    let trio = try Trio(World.Options(seed: 1, hosts: 3), limits: limits)
    let log = trio.hosts[0].storage!
    trio.hosts[0].snapshots.measureDisk = { (free: 100 << 10, total: 1 << 30) }
    for follower in 1...2 { trio.hosts[follower].stop() }
    for _ in 0..<20 {
      trio.submit(padding: 1 << 20)
      try trio.run(for: .milliseconds(5))
    }
    try trio.run(for: .seconds(2))
    #expect(log.byteCount > 16 << 20)
    #expect(log.counters.bytes < 25 << 20, "\(log.counters.bytes)")
    try trio.stop()
  }

  @Test("on a disk that is short for good, a snapshot is not written for each segment of the log")
  func shortDisk() throws {
    var limits = HostLimits()
    limits.segmentBytes = 16 << 10
    limits.logBytesTarget = 64 << 20
    let trio = try Trio(World.Options(seed: 1, hosts: 3), groups: [[1]], limits: limits) { _ in
      Pad()
    }
    let (log, snapshots) = (trio.hosts[0].storage!, trio.hosts[0].snapshots!)
    // Beside a snapshot, there is room for the next one, for what is kept, and for 16 segments.
    let room = Pad.byteCount + (128 << 10) + (256 << 10)
    snapshots.measureDisk = { [unowned log] in (free: room - log.byteCount, total: 1 << 30) }
    var most = 0
    for _ in 0..<200 {
      trio.submit(padding: 2 << 10)
      try trio.run(for: .milliseconds(20))
      #expect(!trio.hosts[0].logStatus.isDiskFull)
      most = max(most, log.byteCount)
    }
    let (written, segments) = (snapshots.counters.written, log.segments.last?.number ?? 0)
    #expect(written > 2 && written * 5 < segments, "\(written) for \(segments) segments")
    #expect(most < 256 << 10)
    try trio.stop()
  }

  @Test("on a full disk, a failed snapshot is retried at once, and then with backoff")
  func retryOnFullDisk() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), groups: [[1]]) { _ in Pad() }
    let snapshots = trio.hosts[0].snapshots!
    try trio.run(for: .seconds(1))
    for _ in 0..<4 { trio.submit(padding: 1 << 20) }
    snapshots.measureDisk = { (free: Pad.byteCount, total: 1 << 30) }
    try trio.run(for: .seconds(2))
    #expect((4...8).contains(snapshots.counters.failed))
    snapshots.measureDisk = { (free: 3 * Pad.byteCount, total: 1 << 30) }
    try trio.run(for: .seconds(2))
    #expect(snapshots.counters.written == 1)
    try trio.stop()
  }

  @Test("spending the ballast leaves no free space for another program to take")
  func ballastKeepsItsMargin() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), groups: [[1]])
    try trio.run(for: .seconds(1))
    let ballast = try #require(trio.hosts[0].folder.ballast)
    let file = try #require(trio.hosts[0].storage.segments.last).descriptor
    trio.world.freeBytes[0] = 0
    #expect(ballast.allocate(0..<8192, of: file, isForCompaction: false))
    #expect(trio.world.freeBytes[0] == 0)
    try trio.stop()
  }

  @Test("of a node's reactors each counts for the snapshots that it has to write itself")
  func severalReactors() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), groups: [[1]], reactors: 8) { _ in Pad() }
    let (host, others) = (trio.hosts[0], OtherReactors())
    try trio.run(for: .seconds(1))
    #expect(host.snapshots.space.snapshotBytes == Pad.byteCount)
    host.siblings = others
    try trio.run(for: .seconds(2))
    #expect(host.snapshots.space.snapshotBytes == Pad.byteCount + OtherReactors.snapshotBytes)
    try trio.stop()
  }

  private func level(_ replicas: [Replica]) async throws {
    for _ in 0..<500 {
      var slots: Set<Slot> = []
      for replica in replicas { slots.insert(await replica.status()?.applied ?? 0) }
      if slots.count == 1 { return }
      try await Task.sleep(for: .milliseconds(10))
    }
    Issue.record("the replicas did not come level")
  }

  @Test("a machine that gives its state out as one part may have a state of any size")
  func largePart() async throws {
    let configuration = try cluster(1)[0]
    func start() async throws -> Replica {
      try await Replica.start(configuration, logger: quietLogger()) { Ballast() }
    }
    let replica = try await start()
    for number in 0..<40 { _ = try await replica.propose(command(number)) }
    #expect(try await untilCut(replica).snapshotBytes > 70 << 20)
    let before = try await replica.read([])
    await replica.stop()
    let again = try await start()
    #expect(try await again.read([]) == before)
    await again.stop()
  }

  @Test("what a crash left of unfinished snapshots is removed, and the older one serves")
  func leftovers() async throws {
    var configuration = try cluster(1)[0]
    var replica = try await start(configuration)
    for number in 0..<300 { _ = try await replica.propose(command(number)) }
    _ = try await untilCut(replica)
    let before = try await replica.read([])
    await replica.stop()
    let unfinished =
      configuration.directory + "/" + SnapshotFormat.name(group: 0, slot: 9999)
      + SnapshotFormat.unfinished
    try Files.replace(unfinished, in: configuration.directory, with: [1, 2, 3])
    // A start adds to the log, and could begin a new snapshot.
    configuration.limits.logBytesTarget = 64 << 20
    replica = try await start(configuration)
    #expect(try await replica.read([]) == before)
    #expect(try Files.names(in: configuration.directory).filter { $0.hasSuffix(".new") } == [])
    await replica.stop()
  }

  @Test("a snapshot damaged beyond repair is never taken for a state, wherever the damage is")
  func damaged() async throws {
    let configuration = try cluster(1)[0]
    let replica = try await start(configuration)
    for number in 0..<100 { _ = try await replica.propose(command(number)) }
    let status = try await untilCut(replica)
    #expect(status.snapshotsWritten > 0)
    let before = try await replica.read([])
    await replica.stop()
    let name = try #require(
      try Files.names(in: configuration.directory).first { SnapshotFormat.parse($0) != nil })
    let path = configuration.directory + "/" + name
    let descriptor = try Files.open(path, O_RDWR)
    defer { Files.close(descriptor) }
    let size = try Files.size(descriptor, path)
    let good = try Files.read(descriptor, path, at: 0, count: size)
    for first in stride(from: 3, to: 300, by: 20) {
      var bad = good
      for position in stride(from: first, to: size, by: 512) { bad[position] ^= 4 }
      try Files.write(bad, to: descriptor, path, at: 0)
      let error = await #expect(throws: ReplicationError.self) { try await start(configuration) }
      #expect(error?.code == .damagedLog)
      try Files.write(good, to: descriptor, path, at: 0)
    }
    let again = try await start(configuration)
    #expect(try await again.read([]) == before)
    await again.stop()
  }

  @Test("a version that cannot read the snapshots does not start, and leaves them alone")
  func otherVersion() async throws {
    struct Older: StateMachine {
      struct Unknown: Error {}
      func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
      func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
      func snapshot() -> any SnapshotSource { WholeSnapshot([]) }
      func restore(_ part: RawSpan) throws { throw Unknown() }
    }
    let configurations = try cluster(3)
    var replicas: [Replica] = []
    for configuration in configurations { replicas.append(try await start(configuration)) }
    for number in 0..<300 { _ = try await replicas[0].propose(command(number)) }
    _ = try await untilCut(replicas[0])
    try await level(replicas)
    let before = try await replicas[0].read([])
    for replica in replicas { await replica.stop() }
    let names = try Files.names(in: configurations[0].directory)
      .filter { !SnapshotFormat.isUnfinished($0) }
    let error = await #expect(throws: ReplicationError.self) {
      _ = try await Replica.start(configurations[0], logger: quietLogger()) { Older() }
    }
    #expect(error?.message.contains("snapshot-00000") == true)
    #expect(try Files.names(in: configurations[0].directory) == names)
    // The version that wrote them goes on.
    replicas = []
    for configuration in configurations { replicas.append(try await start(configuration)) }
    #expect(try await replicas[0].read([]) == before)
    for replica in replicas { await replica.stop() }
  }

  @Test("a head is read back whole or not at all")
  func head() throws {
    var sessions = SessionTable()
    for session in UInt64(1)...3 {
      for sequence in UInt64(1)...4 {
        let request = RequestHeader(
          size: 40, count: 0, session: session, sequence: sequence, floor: 2, origin: 1)
        #expect(sessions.admit(request, slot: sequence) == .apply)
        sessions.record(request, replies: bytes(session * sequence))
      }
    }
    let encoded = SnapshotHead(logTime: 77, sessions: sessions).encode()
    func decode(_ bytes: [UInt8]) -> SnapshotHead? { SnapshotHead(bytes.rawSpan) }
    let head = try #require(decode(encoded))
    #expect(head.logTime == 77)
    #expect(head.encode() == encoded)
    var restored = head.sessions
    let repeated = RequestHeader(
      size: 40, count: 0, session: 2, sequence: 3, floor: 2, origin: 1)
    #expect(restored.admit(repeated, slot: 9) == .replay(bytes(6)))
    for count in 0..<encoded.count {
      #expect(decode(Array(encoded[..<count])) == nil)
    }
    #expect(decode(encoded + [0]) == nil)
  }

  @Test("frames of another snapshot, in another place or of another kind are refused")
  func assembly() throws {
    let id = SnapshotID(group: 0, slot: 5, number: 1)
    let head = SnapshotHead(logTime: 1, sessions: SessionTable()).encode()
    func take(_ id: SnapshotID, _ kind: WireHeader.Kind, _ index: Int) throws -> Bool {
      var assembly = SnapshotAssembly(SnapshotID(group: 0, slot: 5, number: 1), Journal())
      let first = id.header(.snapshotHead, index: 0, cluster: 1, node: 1)
      if index > 0, try assembly.take(first, head.rawSpan) == nil { return false }
      let header = id.header(kind, index: index, cluster: 1, node: 1)
      return try assembly.take(header, head.rawSpan) != nil
    }
    #expect(try take(id, .snapshotHead, 0))
    #expect(try take(id, .snapshotEnd, 1))
    #expect(try !take(SnapshotID(group: 0, slot: 5, number: 2), .snapshotHead, 0))
    #expect(try !take(SnapshotID(group: 0, slot: 6, number: 1), .snapshotHead, 0))
    #expect(try !take(id, .snapshotPart, 0))
    #expect(try !take(id, .snapshotEnd, 0))
    #expect(try !take(id, .snapshotEnd, 2))
    #expect(try !take(id, .learn, 1))
  }

  @Test("parts are cut into frames and joined again, whatever their size")
  func pieces() throws {
    let most = SnapshotFormat.frameBytesMax
    let bytes = (UInt8(0)..<4).flatMap { [UInt8](repeating: $0, count: most) }
    for size in [0, 1, most - 1, most, most + 1, 3 * most, 3 * most + 5] {
      let id = SnapshotID(group: 0, slot: 5, number: 1)
      var assembly = SnapshotAssembly(id, Whole())
      var frames = SnapshotFrames(WholeSnapshot(Array(bytes[..<size])))
      var frame = SnapshotFrames.Frame(kind: .snapshotHead, body: SnapshotHead().encode())
      for index in 0... {
        var header = id.header(frame.kind, index: index, cluster: 1, node: 1)
        header.flags = frame.flags
        #expect(frame.body.count <= most)
        let progress = try #require(try assembly.take(header, frame.body.rawSpan))
        if case .complete(let state) = progress {
          #expect((state.machine as? Whole)?.parts == [Array(bytes[..<size])])
          #expect(index == max(1, (size + most - 1) / most) + 1)
          break
        }
        frame = frames.next()
      }
    }
  }

  /// Keeps the parts that it is given.
  private struct Whole: StateMachine {
    var parts: [[UInt8]] = []
    func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
    func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
    func snapshot() -> any SnapshotSource { WholeSnapshot([]) }
    mutating func restore(_ part: RawSpan) { parts.append([UInt8](copying: part)) }
  }

  @Test("names of snapshot files are read back, and no other names")
  func names() {
    let name = SnapshotFormat.name(group: 7, slot: 123_456)
    #expect(name == "snapshot-00007-00000000000000123456")
    #expect(SnapshotFormat.parse(name)?.group == 7)
    #expect(SnapshotFormat.parse(name)?.slot == 123_456)
    for other in [name + ".new", "snapshot-7-5", "segment-0000000001.log", "snapshot-", name + "0"]
    {
      #expect(SnapshotFormat.parse(other) == nil)
    }
    #expect(SnapshotFormat.isUnfinished(name + ".new"))
  }
}
