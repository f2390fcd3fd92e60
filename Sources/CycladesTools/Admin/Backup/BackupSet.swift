import CycladesReplication
import CycladesRing
import CycladesStore
import FoundationEssentials

/// The input of a restore: one backup, or exports of several nodes' data folders, where each hash
/// slot is taken from the most advanced replica.
struct BackupSet {
  /// A shard's copy, and the slots that are taken from it.
  struct Copy {
    let folder: BackupFolder
    let shard: BackupFolder.Manifest.Shard
    /// Indexed by hash slot; `nil` takes every key of the copy.
    fileprivate(set) var takes: [Bool]?
  }

  let cluster: String
  let copies: [Copy]
  let functions: Data?
  /// Hash slots that no export covers.
  let missing: [ClosedRange<Int>]

  /// - Parameter folders: One backup, or several that `cyclades recover --export` made of folders of
  ///   one cluster.
  init(_ folders: [BackupFolder]) throws {
    let inputs = try folders.map { (folder: $0, manifest: try $0.manifest()) }
    let paths = folders.map(\.name)
    cluster = inputs[0].manifest.cluster
    let all = inputs.flatMap { input in
      input.manifest.shards.map { Copy(folder: input.folder, shard: $0) }
    }
    guard inputs.contains(where: { $0.manifest.epoch != nil }) else {
      guard inputs.count == 1 else { throw Self.cannotJoin(paths) }
      (copies, functions, missing) = (all, inputs[0].manifest.functions, [])
      return
    }
    guard
      inputs.allSatisfy({
        $0.manifest.epoch != nil && $0.manifest.cluster == inputs[0].manifest.cluster
      })
    else { throw Self.cannotJoin(paths) }
    functions = inputs.max { $0.manifest.epoch! < $1.manifest.epoch! }!.manifest.functions
    (copies, missing) = Self.best(of: all)
  }

  private static func cannotJoin(_ paths: [String]) -> CommandFailure {
    CommandFailure(
      "cannot restore \(paths.joined(separator: ", ")) together. Several --input folders must "
        + "all be exports of one cluster, made with 'cyclades recover --export'")
  }

  /// Takes each slot from its latest owner: that of the latest round, and within a round the target of
  /// a split, which has the higher first slot.
  private static func best(of all: [Copy]) -> ([Copy], [ClosedRange<Int>]) {
    var isFree = [Bool](repeating: true, count: KeySlot.count)
    var chosen: [Copy] = []
    let byShard = Dictionary(grouping: all, by: \.shard.shard)
    let newest = byShard.values.compactMap {
      $0.max { $0.shard.remains!.isBehind($1.shard.remains!) }
    }
    func rank(_ copy: Copy) -> (UInt32, Int) {
      (copy.shard.remains?.slotsRound ?? 0, copy.shard.remains?.firstSlot ?? 0)
    }
    for var copy in newest.sorted(by: { rank($0) > rank($1) }) {
      guard let remains = copy.shard.remains else { continue }
      var takes = [Bool](repeating: false, count: KeySlot.count)
      for slot in remains.firstSlot...remains.lastSlot where isFree[slot] {
        (takes[slot], isFree[slot]) = (true, false)
      }
      copy.takes = takes
      chosen.append(copy)
    }
    var missing: [ClosedRange<Int>] = []
    for slot in isFree.indices where isFree[slot] {
      if let last = missing.last, last.upperBound == slot - 1 {
        missing[missing.count - 1] = last.lowerBound...slot
      } else {
        missing.append(slot...slot)
      }
    }
    return (chosen, missing)
  }
}

extension BackupFolder.Manifest.ReplicaPosition {
  /// Compares logs as an election does: the higher ballot wins, then the longer log. A snapshot
  /// holds only decided entries, which every ballot preserves.
  fileprivate func isBehind(_ other: Self) -> Bool {
    let isComparable = round > 0 && other.round > 0
    return isComparable && (round, leader) != (other.round, other.leader)
      ? (round, leader) < (other.round, other.leader) : applied < other.applied
  }
}

extension BackupSet.Copy {
  /// Loads the shard into memory and verifies its checksums.
  func load(_ cluster: String) throws -> StoreShard {
    let loaded = StoreShard(seed: Ring.position(of: Array(cluster.utf8).span))
    do {
      try folder.read(shard) { try loaded.restore(part: $0) }
    } catch let error as StoreError {
      throw CommandFailure("\(folder.name)/\(shard.file) is corrupt: \(error)")
    }
    guard loaded.isRestored, loaded.keyCount == shard.keys else {
      throw CommandFailure(
        "\(folder.name)/\(shard.file) is corrupt: it has \(loaded.keyCount) keys, but the "
          + "manifest lists \(shard.keys)"
      )
    }
    return loaded
  }

  /// Verifies the copy, and returns the number of keys in the slots that are taken from it.
  func verifiedKeyCount(_ cluster: String) throws -> Int {
    let shard = try load(cluster)
    guard takes != nil || shard.endWithLeftoverKeys != nil else { return shard.keyCount }
    return shard.ownKeyCount { takes?[$0] ?? true }
  }

  /// Visits the commands that recreate each key; see `StoreShard.forEachKey`.
  func forEachKey(_ cluster: String, _ visit: ([[[UInt8]]]) throws -> Void) throws {
    let shard = try load(cluster)
    try shard.forEachKey { commands in
      let key = commands[0][1]
      if let takes, !takes[Int(shard.slot(of: key.rawSpan).rawValue)] { return }
      try visit(commands)
    }
  }
}
