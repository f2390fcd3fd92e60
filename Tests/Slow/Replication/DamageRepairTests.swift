import CycladesPaxos
import CycladesTransport
import Glibc
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// Replicas over real files and sockets, whose folders are spoiled between two starts.
@Suite("Damage repaired from peers", .serialized, .timeLimit(.minutes(3)))
struct DamageRepairTests {
  private func overwrite(_ path: String, _ range: Range<Int>) throws {
    let descriptor = try Files.open(path, O_RDWR)
    defer { Files.close(descriptor) }
    var noise = (0..<256).map { UInt8(truncatingIfNeeded: $0 * 7 + 1) }
    while noise.count < range.count { noise += noise }
    try Files.write(Array(noise[..<range.count]), to: descriptor, path, at: range.lowerBound)
  }

  /// How far the first segment is used.
  private func used(_ path: String) throws -> Int {
    let descriptor = try Files.open(path, O_RDONLY)
    defer { Files.close(descriptor) }
    let bytes = try Files.read(descriptor, path, at: 0, count: Files.size(descriptor, path))
    return bytes.lastIndex { $0 != 0 }! + 1
  }

  private func segment(_ configuration: ReplicaConfiguration) -> String {
    configuration.directory + "/" + LogSegment.name(1)
  }

  /// A cluster that counted to 400 and was stopped.
  private func counted() async throws -> CounterCluster {
    let cluster = try CounterCluster()
    let replicas = try await cluster.startAll()
    for _ in 0..<400 { _ = try await replicas[0].propose(bytes(1)) }
    #expect(integer(try await replicas[1].read([])) == 400)
    #expect(integer(try await replicas[2].read([])) == 400)
    for replica in replicas { await replica.stop() }
    return cluster
  }

  private func expectCount(_ cluster: CounterCluster) async throws -> RecoveryCounts {
    let replicas = try await cluster.startAll()
    for replica in replicas { #expect(integer(try await replica.read([])) == 400) }
    #expect(integer(try await replicas[2].propose(bytes(0))) == 400)
    var counts = RecoveryCounts()
    for replica in replicas {
      if let found = await replica.logStatus()?.recovery { counts.add(found) }
    }
    for replica in replicas { await replica.stop() }
    return counts
  }

  @Test("replicas that each lost another third of their logs repair each other")
  func disjoint() async throws {
    let cluster = try await counted()
    for (node, configuration) in cluster.configurations.enumerated() {
      let path = segment(configuration)
      let end = try used(path)
      try overwrite(path, end * node / 3..<end * (node + 1) / 3)
    }
    let counts = try await expectCount(cluster)
    #expect(counts[.slotUnknown] > 300 && counts[.bytesLost] > 0)
    // What was repaired stays repaired.
    #expect(try await expectCount(cluster)[.slotUnknown] < counts[.slotUnknown])
  }

  @Test("a replica without a readable byte in its log gets everything back")
  func everything() async throws {
    let cluster = try await counted()
    let path = segment(cluster.configurations[1])
    try overwrite(path, 0..<used(path))
    let counts = try await expectCount(cluster)
    #expect(counts[.slotUnknown] >= 400)
  }

  @Test("of a group of one a sector may be damaged, wherever it is")
  func alone() async throws {
    let cluster = try CounterCluster(1)
    var replica = try await cluster.start(0)
    for _ in 0..<20 { _ = try await replica.propose(bytes(3)) }
    await replica.stop()
    let path = segment(cluster.configurations[0])
    let end = try used(path)
    // Every third: each is a start of a replica.
    for sector in stride(from: 0, to: end, by: 3 * 4096) {
      try overwrite(path, sector..<sector + 4096)
      replica = try await cluster.start(0)
      #expect(integer(try await replica.read([])) == 60)
      #expect(await replica.logStatus()?.recovery.isClean == false)
      await replica.stop()
    }
  }

  /// As the cluster has them, with small logs, so that there are snapshots soon.
  private func configurations(_ cluster: CounterCluster) -> [ReplicaConfiguration] {
    cluster.configurations.map {
      var configuration = $0
      configuration.limits.segmentBytes = 16 << 10
      configuration.limits.logBytesTarget = 64 << 10
      return configuration
    }
  }

  /// The path of a stopped replica's newest snapshot. Deletes the previous one, which remains if
  /// the replica stopped just after finishing the newest.
  private func soleSnapshot(_ configuration: ReplicaConfiguration) throws -> String {
    let paths = try Files.names(in: configuration.directory)
      .filter { SnapshotFormat.parse($0) != nil }.sorted().map {
        configuration.directory + "/" + $0
      }
    for path in paths.dropLast() { try Files.remove(path) }
    return try #require(paths.last)
  }

  @Test("of a group of one any sector of the snapshot may be damaged")
  func snapshotAlone() async throws {
    let cluster = try CounterCluster(1)
    var configuration = configurations(cluster)[0]
    func start() async throws -> Replica {
      try await Replica.start(configuration, logger: quietLogger()) { Counter() }
    }
    func snapshot() throws -> String? {
      try Files.names(in: configuration.directory).last { SnapshotFormat.parse($0) != nil }
    }
    var replica = try await start()
    var count: UInt64 = 0
    for _ in 0..<2000 {
      guard try snapshot() == nil else { break }
      for _ in 0..<20 { _ = try await replica.propose(bytes(1)) }
      count += 20
    }
    await replica.stop()
    let path = try soleSnapshot(configuration)
    let size = try used(path)
    // No newer snapshot must replace it.
    configuration.limits.logBytesTarget = 64 << 20
    for sector in stride(from: 0, to: size, by: 4096) {
      try overwrite(path, sector..<min(sector + 4096, size))
      replica = try await start()
      #expect(integer(try await replica.read([])) == count)
      #expect(try #require(await replica.logStatus()?.recovery)[.snapshotRepaired] == 1)
      await replica.stop()
    }
  }

  @Test("whatever run of 4 KiB rots in a file, its parity gives it back")
  func fileParity() throws {
    let folder = TemporaryFolder()
    defer { withExtendedLifetime(folder) {} }
    let path = folder.path + "/file"
    for length in [1, 512, 4096, 4097, 8193, 100_000, (2 << 20) + 5000] {
      let content = (0..<length).map { UInt8(truncatingIfNeeded: $0 &* $0 >> 7 &+ $0) }
      var parity = FileParity()
      for start in stride(from: 0, to: length, by: 1000) {
        parity.add(Array(content[start..<min(start + 1000, length)]).rawSpan)
      }
      let whole = content + parity.finish()
      let descriptor = try Files.open(path, O_RDWR | O_CREAT | O_TRUNC)
      defer { Files.close(descriptor) }
      try Files.write(whole, to: descriptor, path, at: 0)
      #expect(try !FileParity.repair(path))
      let run = length > 8192 ? 4096 : 512
      for start in stride(from: 0, to: length, by: max(512, length / 40 / 512 * 512)) {
        try overwrite(path, start..<min(start + run, length))
        #expect(try FileParity.repair(path), "\(length) bytes, damaged at \(start)")
        #expect(try Files.read(descriptor, path, at: 0, count: whole.count) == whole)
      }
      guard length > 3 * 4096 else { continue }
      try overwrite(path, 0..<3 * 4096)
      #expect(try !FileParity.repair(path), "two blocks of one column are too many")
    }
  }

  @Test("a replica whose snapshot is damaged beyond repair is given another")
  func snapshot() async throws {
    let cluster = try CounterCluster()
    let configurations = configurations(cluster)
    func start() async throws -> [Replica] {
      var replicas: [Replica] = []
      for configuration in configurations {
        replicas.append(
          try await Replica.start(configuration, logger: quietLogger()) { Counter() })
      }
      return replicas
    }
    func isCompacted() throws -> Bool {
      let names = try Files.names(in: configurations[1].directory)
      return names.contains { SnapshotFormat.parse($0) != nil }
        && !names.contains(LogSegment.name(1))
    }
    var replicas = try await start()
    var count: UInt64 = 0
    for _ in 0..<2000 {
      guard try !isCompacted() else { break }
      for _ in 0..<20 { _ = try await replicas[0].propose(bytes(1)) }
      count += 20
    }
    for replica in replicas { await replica.stop() }
    let path = try soleSnapshot(configurations[1])
    try overwrite(path, 0..<used(path))
    replicas = try await start()
    let found = try #require(await replicas[1].logStatus()?.recovery)
    #expect([found[.snapshotDamaged], found[.stateLost]] == [1, 1])
    for replica in replicas { #expect(integer(try await replica.read([])) == count) }
    #expect(integer(try await replicas[1].propose(bytes(1))) == count + 1)
    for replica in replicas { await replica.stop() }
  }

  @Test("so it is where nobody can lead without it")
  func snapshotWithoutLeader() throws {
    var limits = HostLimits()
    limits.segmentBytes = 16 << 10
    limits.logBytesTarget = 64 << 10
    let trio = try Trio(World.Options(seed: 1, hosts: 3), limits: limits)
    for _ in 0..<200 {
      trio.submit(padding: 1000)
      try trio.run(for: .milliseconds(5))
    }
    for index in [2, 1] { trio.hosts[index].stop() }
    try trio.run(for: .seconds(2))
    let folder = trio.hosts[1].configuration.directory
    let name = try #require(try Files.names(in: folder).first { SnapshotFormat.parse($0) != nil })
    try Files.remove(folder + "/" + name)
    try trio.restart(1)
    #expect(trio.hosts[1].logStatus.recovery[.stateLost] == 1)
    try trio.run(for: .seconds(3))
    trio.submit(at: 1)
    try trio.run(for: .seconds(1))
    #expect(trio.count(0, at: 0) == 201 && trio.count(0, at: 1) == 201)
    try trio.stop()
  }
}
