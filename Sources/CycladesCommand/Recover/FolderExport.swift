import CycladesTools
import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import FoundationEssentials
import Glibc

/// Exports the data folder of a stopped node as a backup.
///
/// The export holds everything the node accepted: it may include unacknowledged writes and lack
/// acknowledged ones. Given exports of several nodes, `BackupSet` takes the most advanced replica
/// of each shard.
struct FolderExport {
  /// One for each reactor of the node.
  let folders: [QuorumLoss]
  let configuration: StoreServerConfiguration

  func write(to output: String) throws -> BackupFolder.Manifest {
    let folder = try BackupFolder.make(output)
    onInterruption { number in
      folder.discard()
      _exit(128 + number)
    }
    do {
      let manifest = try copy(to: folder)
      try folder.finish(manifest)
      return manifest
    } catch {
      folder.discard()
      throw writeFailure(error, output)
    }
  }

  private func copy(to folder: BackupFolder) throws -> BackupFolder.Manifest {
    let shards = configuration.shardGroups
    guard let map = folders.copy(of: UInt32(shards))?.machine as? ClusterMap else {
      throw CommandFailure(
        "cannot export \(configuration.directory): it has no replica of the cluster map, "
          + "which assigns keys to shards. Export another node's folder")
    }
    SurvivingShards(folders).commitDecided()
    let copies = folders.flatMap(\.groups).map(\.id).sorted().compactMap { id in
      folders.copy(of: id).map { (id, $0) }
    }
    let ranges = ranges(map, copies.filter { ($0.1.machine as? StoreShard)?.hasSlots == true })
    var manifest = BackupFolder.Manifest(
      cluster: configuration.cluster, version: ServerVersion.cyclades,
      finishedAt: Int(Date().timeIntervalSince1970), shards: [],
      functions: map.functions.all.isEmpty ? nil : Data(map.functions.dump), epoch: map.epoch)
    let terminal = Terminal(descriptor: STDERR_FILENO)
    defer { terminal.clear() }
    for (index, (id, copy)) in copies.enumerated() {
      guard let shard = copy.machine as? StoreShard, let range = ranges[id], !range.isEmpty else {
        continue
      }
      terminal.progress(Double(index) / Double(copies.count), "shard \(id)")
      var entry = try write(shard, Int(id), to: folder)
      entry.remains = BackupFolder.Manifest.ReplicaPosition(
        firstSlot: range.lowerBound, lastSlot: range.upperBound - 1, round: copy.ballot.round,
        leader: copy.ballot.node.rawValue, applied: copy.applied,
        slotsRound: shard.assignedSlots == nil ? nil : shard.slotsRound)
      manifest.shards.append(entry)
    }
    return manifest
  }

  /// The slots of each shard that has any. The map may lag behind the shards themselves.
  private func ranges(
    _ map: ClusterMap, _ owners: [(id: UInt32, copy: QuorumLoss.Copy)]
  ) -> [UInt32: Range<Int>] {
    let splits = map.splits.map { split in
      var split = split
      split.isDone =
        split.isDone
        || owners.contains {
          $0.id == UInt32(split.target)
            && ($0.copy.machine as? StoreShard)?.arrivalRound == split.round
        }
      return split
    }
    let table = map.table.with(splits: splits)
    return owners.reduce(into: [:]) { ranges, owner in
      let end = (owner.copy.machine as? StoreShard)?.endOfSlots ?? KeySlot.count
      let assigned = (owner.copy.machine as? StoreShard)?.assignedSlots
      ranges[owner.id] = (assigned ?? table.slots(of: Int(owner.id))).clamped(to: 0..<end)
    }
  }

  private func write(
    _ shard: StoreShard, _ number: Int, to folder: BackupFolder
  ) throws -> BackupFolder.Manifest.Shard {
    guard let copy = shard.copy() else {
      preconditionFailure("a shard that was just loaded has no other snapshot in progress")
    }
    var writer = try BackupFolder.Writer(shard: number, in: folder)
    var part = Reply()
    while copy.next(into: &part, byteCountTarget: 1 << 20) {
      try writer.add(part.bytes)
      part = Reply()
    }
    return try writer.finish(keys: copy.keyCount)
  }
}
