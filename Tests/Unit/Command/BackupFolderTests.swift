import CycladesReplication
import Foundation
import Testing

@testable import CycladesCommand
@testable import CycladesTools
@testable import CycladesStatus
@testable import CycladesStore

@Suite("Folders of backups")
struct BackupFolderTests {
  private func make() throws -> (BackupFolder, [[UInt8]]) {
    let path = FileManager.default.temporaryDirectory.path + "/cyclades-backup-\(UUID())"
    let folder = try BackupFolder.make(path)
    let parts = (0..<20).map { number in (0..<number * 37).map { UInt8(truncatingIfNeeded: $0) } }
    var manifest = BackupFolder.Manifest(
      cluster: "c", version: "1", finishedAt: 1, shards: [])
    for shard in 0..<2 {
      var writer = try BackupFolder.Writer(shard: shard, in: folder)
      for part in parts { try writer.add(part) }
      manifest.shards.append(try writer.finish(keys: 5))
    }
    try folder.finish(manifest)
    return (folder, parts)
  }

  /// Reads everything, as a restore does.
  private func read(_ folder: BackupFolder) throws -> [[UInt8]] {
    var parts: [[UInt8]] = []
    for shard in try folder.manifest().shards { try folder.read(shard) { parts.append($0) } }
    return parts
  }

  @Test("what was written is read, and a folder in use is refused")
  func roundTrip() throws {
    let (folder, parts) = try make()
    defer { try? FileManager.default.removeItem(atPath: folder.path) }
    #expect(try read(folder) == parts + parts)
    #expect(throws: CommandFailure.self) { try BackupFolder.make(folder.path) }
  }

  @Test("of copies that overlap, each key is restored once, and discarded copies leave no file")
  func overlap() throws {
    let folder = try BackupFolder.make(
      FileManager.default.temporaryDirectory.path + "/cyclades-backup-\(UUID())")
    defer { try? FileManager.default.removeItem(atPath: folder.path) }
    let shard = StoreShard(seed: 0)
    shard.begin(seed: 1)
    let keys = (0..<50).map { Array("k\($0)".utf8) }
    var part = Reply()
    for key in keys {
      let command = PackedCommand.pack(code: StoreShard.setCode, [key, [0]], .v2)
      shard.apply(command.rawSpan, ApplyContext(group: 0, slot: 1, time: 0), reply: &part)
    }
    part = Reply()
    _ = shard.copy()?.next(into: &part, byteCountTarget: 1 << 20)
    var files = BackupFiles(in: folder)
    for number in 0..<3 {
      try files.handle(.began(number))
      try files.handle(.part(number, part.bytes))
      try files.handle(number < 2 ? .ended(number) : .discarded(number))
    }
    let copies = [0..<5000, 5000..<KeySlot.count].enumerated().map {
      ClusterExport.Copy(number: $0, slots: $1, overlaps: $0 > 0, storedKeyCount: 50, keyCount: 0)
    }
    var manifest = BackupFolder.Manifest(cluster: "c", version: "1", finishedAt: 1, shards: [])
    files.list(copies, in: &manifest)
    try folder.finish(manifest)
    let backup = try BackupSet([folder])
    var restored: [[UInt8]] = []
    for copy in backup.copies { try copy.forEachKey("c") { restored.append($0[0][1]) } }
    #expect(restored.count == keys.count && Set(restored) == Set(keys) && backup.missing.isEmpty)
    #expect(try backup.copies.reduce(0) { try $0 + $1.verifiedKeyCount("c") } == keys.count)
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path).count == 3)
  }

  @Test("lost+found does not make a folder non-empty, and outlives a backup that is discarded")
  func lostAndFound() throws {
    let manager = FileManager.default
    let path = manager.temporaryDirectory.path + "/cyclades-backup-\(UUID())"
    try manager.createDirectory(atPath: path + "/lost+found", withIntermediateDirectories: true)
    defer { try? manager.removeItem(atPath: path) }
    let folder = try BackupFolder.make(path)
    _ = try BackupFolder.Writer(shard: 0, in: folder).finish(keys: 0)
    folder.discard()
    #expect(try manager.contentsOfDirectory(atPath: path) == ["lost+found"])
  }

  @Test("nobody else can read a backup")
  func permissions() throws {
    let (folder, _) = try make()
    defer { try? FileManager.default.removeItem(atPath: folder.path) }
    func mode(_ name: String) throws -> Int? {
      let path = "\(folder.path)/\(name)"
      let mode = try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions]
      return (mode as? NSNumber)?.intValue
    }
    #expect(try mode(".") == 0o700)
    for name in ["manifest.json", "shard-00000", "shard-00001"] {
      #expect(try mode(name) == 0o600)
    }
  }

  @Test("a changed bit anywhere, a missing end, a missing file: all are found")
  func damage() throws {
    let (folder, _) = try make()
    defer { try? FileManager.default.removeItem(atPath: folder.path) }
    for name in ["manifest.json", "shard-00001"] {
      let path = "\(folder.path)/\(name)"
      let whole = try #require(FileManager.default.contents(atPath: path))
      for position in stride(from: 0, to: whole.count, by: max(1, whole.count / 200)) {
        var bytes = [UInt8](whole)
        bytes[position] ^= 4
        try Data(bytes).write(to: URL(filePath: path))
        #expect(throws: CommandFailure.self, "\(name), byte \(position)") { try read(folder) }
      }
      try whole.prefix(whole.count - 1).write(to: URL(filePath: path))
      #expect(throws: CommandFailure.self) { try read(folder) }
      try whole.write(to: URL(filePath: path))
      #expect(try read(folder).count == 40)
    }
    // The parts of one shard in the place of another are as many bytes, but not in this order.
    try FileManager.default.removeItem(atPath: "\(folder.path)/shard-00000")
    #expect(throws: CommandFailure.self) { try read(folder) }
    try FileManager.default.removeItem(atPath: "\(folder.path)/manifest.json")
    #expect(throws: CommandFailure.self) { try read(folder) }
  }
}

@Suite("Backups of several nodes' folders")
struct BackupSetTests {
  private typealias ReplicaPosition = BackupFolder.Manifest.ReplicaPosition

  /// A backup with an empty copy of each shard.
  private func make(
    _ remains: [Int: ReplicaPosition], epoch: UInt64? = 1, cluster: String = "c"
  ) throws -> String {
    let path = FileManager.default.temporaryDirectory.path + "/cyclades-set-\(UUID())"
    let folder = try BackupFolder.make(path)
    let shards = try remains.map { shard, remains in
      var written = try BackupFolder.Writer(shard: shard, in: folder).finish(keys: 0)
      written.remains = remains
      return written
    }
    try folder.finish(
      BackupFolder.Manifest(
        cluster: cluster, version: "1", finishedAt: 1, shards: shards,
        functions: epoch.map { Data([UInt8($0)]) }, epoch: epoch))
    return path
  }

  private func slots(_ copy: BackupSet.Copy) -> [Int] {
    (copy.takes ?? []).indices.filter { copy.takes![$0] }
  }

  @Test("each slot comes from the copy that has the most, and from the shard that had it last")
  func best() throws {
    let paths = try [
      // Long ago it had all slots; and it accepted more than others, but in an earlier ballot.
      make(
        [
          0: ReplicaPosition(firstSlot: 0, lastSlot: 16383, round: 2, leader: 1, applied: 90),
          9: ReplicaPosition(firstSlot: 12288, lastSlot: 14000, round: 3, leader: 1, applied: 5),
        ], epoch: 7),
      make(
        [
          0: ReplicaPosition(firstSlot: 0, lastSlot: 8191, round: 3, leader: 1, applied: 80),
          9: ReplicaPosition(firstSlot: 12288, lastSlot: 14000, round: 0, leader: 0, applied: 6),
        ], epoch: 6),
      make([8: ReplicaPosition(firstSlot: 8192, lastSlot: 12287, round: 1, leader: 1, applied: 1)]),
    ]
    defer { for path in paths { try? FileManager.default.removeItem(atPath: path) } }
    let set = try BackupSet(paths)
    #expect(set.copies.map(\.shard.shard) == [9, 8, 0])
    #expect(set.copies.map(\.folder.path) == [paths[1], paths[2], paths[1]])
    #expect(set.copies.map { slots($0).count } == [1713, 4096, 8192])
    #expect(set.missing == [14001...16383])
    #expect(set.functions == Data([7]))
    // Without the later one, what the shard had before it was split is better than nothing.
    let old = try BackupSet([paths[0], paths[2]])
    #expect(old.copies.map { slots($0).count } == [1713, 4096, 8192 + 2383] && old.missing == [])
  }

  @Test("backups of running clusters, and those of different ones, are not put together")
  func refusals() throws {
    let paths = try [make([:]), make([:], epoch: nil), make([:], cluster: "d")]
    defer { for path in paths { try? FileManager.default.removeItem(atPath: path) } }
    for other in [1, 2] {
      #expect(throws: CommandFailure.self) { try BackupSet([paths[0], paths[other]]) }
    }
    #expect(throws: CommandFailure.self) { try BackupSet([paths[1], paths[1]]) }
    #expect(try BackupSet([paths[1]]).copies.isEmpty)
  }
}

extension BackupSet {
  fileprivate init(_ paths: [String]) throws { try self.init(paths.map { BackupFolder(path: $0) }) }
}
