import CycladesPaxos
import CycladesTransport
import Glibc
import Logging

/// A group's state, restored from its newest intact snapshot.
struct LoadedSnapshot {
  var state: SnapshotAssembly.State
  var stored: StoredSnapshot
}

/// Loads the snapshots of a data folder at the start, and removes those that a crash left behind.
struct SnapshotRecovery {
  private let folder: DataFolder
  private let cluster: UInt64
  private let logger: Logger
  /// By group, the newest first.
  private var files: [UInt32: [Slot]] = [:]
  /// Damaged snapshots that were repaired, and those beyond repair.
  private(set) var repairedCount: UInt64 = 0
  private(set) var damagedCount: UInt64 = 0

  /// Lists the folder; files of snapshots that were never finished are removed.
  init(_ folder: DataFolder, cluster: UInt64, logger: Logger) throws(ReplicationError) {
    self.folder = folder
    self.cluster = cluster
    self.logger = logger
    for name in try Files.names(in: folder.path) {
      if SnapshotFormat.isUnfinished(name) {
        try Files.remove(folder.path + "/" + name)
      } else if let (group, slot) = SnapshotFormat.parse(name) {
        files[group, default: []].append(slot)
      }
    }
    for group in files.keys { files[group]!.sort(by: >) }
  }

  /// Restores the group's newest intact snapshot; `nil` if there is none. Every byte is verified,
  /// but of its runs only the indexes.
  ///
  /// A damaged snapshot is repaired from its parity, or else skipped. Log recovery decides whether
  /// an older one is enough.
  ///
  /// - Throws: `foreignFolder` if a snapshot is intact but of another version. It may be the last
  ///   copy of its data, so nothing must be changed then. `ioFailed` if the disk does not return what
  ///   parity cannot restore.
  mutating func load(
    _ group: UInt32, _ makeMachine: () -> any StateMachine
  ) throws(ReplicationError) -> LoadedSnapshot? {
    let slots = files[group] ?? []
    for slot in slots {
      let path = path(group, slot)
      var restored: (LoadedSnapshot, FileParity)?
      do { restored = try restore(path, group, slot, makeMachine()) } catch {
        guard Files.isCaused(error, by: EIO) else { throw error }
      }
      var isRepaired = false
      if restored == nil {
        isRepaired = try FileParity.repair(path)
        if !isRepaired { try Files.requireReadable(path) }
        restored = try restore(path, group, slot, makeMachine())
      }
      if let (loaded, parity) = restored {
        if renew(parity, of: path) || isRepaired {
          repairedCount += 1
          logger.warning("repaired a corrupt snapshot", metadata: ["path": "\(path)"])
        }
        return loaded
      }
      damagedCount += 1
      logger.error(
        "skipping a snapshot that is corrupt beyond repair", metadata: ["path": "\(path)"])
    }
    return nil
  }

  /// Rewrites a parity that would not restore a lost sector; true when it was damaged.
  private func renew(_ parity: FileParity, of path: String) -> Bool {
    var parity = parity
    do {
      return try parity.renew(path, in: folder.path)
    } catch {
      // The content is intact, so a full disk is no reason not to start.
      logger.warning("cannot rewrite the parity of a snapshot", metadata: ["error": "\(error)"])
      return false
    }
  }

  /// Removes all snapshots except those that the groups start from.
  func removeAll(keeping slots: [Slot?]) throws(ReplicationError) {
    var hasRemoved = false
    for (group, found) in files {
      let kept = group < UInt32(slots.count) ? slots[Int(group)] : nil
      for slot in found where slot != kept {
        try Files.remove(path(group, slot))
        hasRemoved = true
      }
    }
    // A snapshot that reappeared after a power cut would be mistaken for a newer state.
    if hasRemoved { try Files.syncFolder(folder.path) }
  }

  private func path(_ group: UInt32, _ slot: Slot) -> String {
    folder.path + "/" + SnapshotFormat.name(group: group, slot: slot)
  }

  private func restore(
    _ path: String, _ group: UInt32, _ slot: Slot, _ machine: any StateMachine
  ) throws(ReplicationError) -> (LoadedSnapshot, FileParity)? {
    let descriptor = try Files.open(path, O_RDONLY)
    defer { Files.close(descriptor) }
    let size = try Files.size(descriptor, path)
    var assembly: SnapshotAssembly?
    var offsets = [0]
    var parity = FileParity()
    while let offset = offsets.last, offset < size {
      let head = try Files.read(descriptor, path, at: offset, count: WireHeader.byteCount)
      guard let header = try? WireHeader(verifyingHeaderOf: head.rawSpan, cluster: cluster),
        header.frameByteCount <= size - offset
      else { return nil }
      let frame = try Files.read(
        descriptor, path, at: offset, count: header.frameByteCount)
      guard (try? WireHeader(verifying: frame.rawSpan, cluster: cluster)) != nil else {
        return nil
      }
      if assembly == nil { assembly = SnapshotAssembly(SnapshotID(header), machine) }
      guard header.group == group, header.slot == slot else { return nil }
      let progress: SnapshotAssembly.Progress?
      do throws(ReplicationError) {
        progress = try assembly?.take(
          header, frame.rawSpan.extracting(WireHeader.byteCount..<frame.count))
      } catch {
        throw ReplicationError(
          error.code,
          "\(path): \(error.message); run the version that wrote it (not done: the snapshot was "
            + "not restored, and is unchanged)")
      }
      guard let progress else { return nil }
      offsets.append(offset + header.frameByteCount)
      parity.add(frame.rawSpan)
      if case .complete(var state) = progress {
        let stored = StoredSnapshot(
          id: SnapshotID(header), path: path, offsets: offsets, runs: state.head.runs)
        for named in stored.runs {
          let file = folder.path(of: SnapshotID(named, in: group))
          named.run.attach(to: file, index: Run.readIndex(of: named.run.info, at: file))
        }
        try state.install(stored.runs)
        return (LoadedSnapshot(state: state, stored: stored), parity)
      }
    }
    return nil
  }
}
