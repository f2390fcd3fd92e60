import CycladesOperations
import CycladesStatus
import FoundationEssentials

/// Writes the copies of an export into the files of a backup.
struct BackupFiles {
  private let folder: BackupFolder
  private var writers: [Int: BackupFolder.Writer] = [:]
  private var entries: [Int: BackupFolder.Manifest.Shard] = [:]
  /// The bytes received, including those of discarded copies.
  private(set) var byteCount = 0

  init(in folder: BackupFolder) { self.folder = folder }

  mutating func handle(_ event: ClusterExport.Event) throws {
    switch event {
    case .began(let number): writers[number] = try BackupFolder.Writer(shard: number, in: folder)
    case .part(let number, let part):
      try writers[number]?.add(part)
      byteCount += part.count
    case .ended(let number):
      entries[number] = try writers.removeValue(forKey: number)?.finish(keys: 0)
    case .discarded(let number):
      (writers[number], entries[number]) = (nil, nil)
      try FileManager.default.removeItem(
        atPath: "\(folder.path)/\(BackupDirectory.fileName(number))")
    }
  }

  /// Enters the complete copies into a manifest.
  ///
  /// If they overlap, it names the slots of each, as the export of a data folder does. Every release
  /// then restores only these.
  func list(_ copies: [ClusterExport.Copy], in manifest: inout BackupFolder.Manifest) {
    let overlap = copies.contains(where: \.overlaps)
    if overlap { manifest.epoch = 0 }
    manifest.shards = copies.map { copy in
      guard var entry = entries[copy.number] else { preconditionFailure("the copy has ended") }
      entry.keys = copy.storedKeyCount
      guard overlap else { return entry }
      entry.remains = BackupFolder.Manifest.ReplicaPosition(
        firstSlot: copy.slots.lowerBound, lastSlot: copy.slots.upperBound - 1, round: 0, leader: 0,
        applied: 0)
      return entry
    }
  }
}
