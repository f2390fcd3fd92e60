import CCycladesWire
import CycladesPaxos
import Glibc

/// The state of one group according to its log records.
struct RecoveredGroup {
  /// The highest ballot of any promise or entry.
  var promised = Ballot.zero
  /// The largest commit that any entry carries.
  var commit: Slot = 0
  /// The newest record of each slot after the group's snapshot; a hole where it is damaged.
  var index: SlotIndex
  /// The node left the group and has not rejoined, so its snapshot is obsolete too.
  var isDropped = false
  /// Entries accepted up to this slot were dropped at some time.
  var forgotten: Slot = 0
  /// Some slots that existed are in neither the log nor a snapshot.
  var isStateLost = false
  /// The highest slot that a damaged record may have held.
  var reach: Slot = 0
  /// How many slots the damaged records may have held.
  var lostCount: Slot = 0
  /// Slots up to this one had no record where one was expected, and no damage explains that.
  var missingThrough: Slot = 0
}

/// The content of a log after a restart, and the position at which it continues.
struct RecoveredLog {
  var segments: [LogSegment] = []
  /// Where the next write starts in the last segment.
  var head = 0
  /// The number of the last good write.
  var generation: UInt64 = 0
  /// The last segment whose writes share physical sectors, as the first release wrote them; 0 for
  /// none. Parity does not cover the loss of such a sector, and appending would rewrite one. So the
  /// log continues in a new segment, and snapshots replace these.
  var unalignedThrough: UInt64 = 0
  var records: UInt64 = 0
  var groups: [RecoveredGroup]
  var counts = RecoveryCounts()
}

/// Reads a log back write by write, and decides where it ends and which slots are unknown.
///
/// `RecoveryCase` lists the cases. Their handling is correct for these reasons:
///
/// - Write g + 1 starts only after write g is durable, and the superblock names a position before
///   which everything is durable. So an unrepairable write with neither a later write nor that
///   position after it was never acknowledged, and is truncated. Any other one is corrupt, and its
///   content is *unknown*.
/// - Once a slot is known to be decided, every later record of it has the same value. So damage
///   affects only slots that may have been undecided at that point: those above the highest commit
///   read so far, until a later record of the slot appears. Slots beyond the last one that could
///   have fit into the damaged bytes are unknown too, unless the superblock knows the last slot.
/// - Undecided entries are logged again, by a new leader or so that old segments can go. So the
///   first record after a snapshot may skip slots, if their records follow later.
/// - A hole cannot be logged again, so it outlives the damaged segment in the superblock: slots
///   missing from `GroupMark.firstHole` on are still unknown, and do not indicate a lost snapshot.
/// - One page that the disk does not return hides no write, because each has its parity. More
///   may, and the fault may pass, so recovery fails before it discards anything.
/// - A promise is in the superblock before it is sent, so no damage here loses one.
/// - Recovery is idempotent: repairs restore the original bytes, and the tail is truncated last.
struct LogRecovery {
  let folder: DataFolder
  let cluster: UInt64
  private var result: RecoveredLog
  /// The number of the last write, whole or not; `nil` before the first.
  private var generation: UInt64?
  /// Bytes after the last write in which no record was found.
  private var skipped = 0
  /// The writes that were restored from their parity, by segment number.
  private var repaired: [UInt32: [Range<Int>]] = [:]
  private let mark: LogPosition
  /// The slot of each group's snapshot, 0 for none.
  private let snapshots: [Slot]

  /// The size of the smallest entry record, in bytes.
  private static let entryBytesMin = Int(CYC_LOG_PREFIX_SIZE) + WireHeader.byteCount
  /// More slots than can be undecided at a time, across any leader changes.
  private static let undecidedMax = Slot(4 * GroupConfiguration.window)

  /// Reads the log in `folder`, given the slot of each group's snapshot, 0 for none.
  static func run(
    _ folder: DataFolder, cluster: UInt64, snapshots: [Slot]
  ) throws(ReplicationError) -> RecoveredLog {
    var recovery = LogRecovery(folder, cluster, snapshots)
    do {
      try recovery.readAll()
    } catch {
      for segment in recovery.result.segments { Files.close(segment.descriptor) }
      throw error
    }
    return recovery.result
  }

  private init(_ folder: DataFolder, _ cluster: UInt64, _ snapshots: [Slot]) {
    self.folder = folder
    self.cluster = cluster
    self.snapshots = snapshots
    mark = folder.superblock.content.position
    result = RecoveredLog(
      groups: snapshots.map { RecoveredGroup(commit: $0, index: SlotIndex(base: $0)) })
  }

  private mutating func readAll() throws(ReplicationError) {
    let numbers = try Files.names(in: folder.path).compactMap(LogSegment.number).sorted()
    for number in numbers {
      if let last = result.segments.last?.number, number != last + 1 { throw missing(last + 1) }
      result.segments.append(
        try LogSegment.open(number, in: folder.path, groupCount: result.groups.count))
    }
    if mark.generation > 0, UInt64(mark.segment) > numbers.last ?? 0 {
      throw missing(UInt64(mark.segment))
    }
    var files: [MappedFile] = []
    for segment in result.segments {
      // After a kill or a disk failure, the page cache may hold data that is not on the disk.
      try Files.sync(segment.descriptor, segment.path)
      Files.evictPages(segment.descriptor)
      files.append(try MappedFile(segment, folder.identity.log, cluster, readsAhead: true))
    }
    let used = files.lastIndex { $0.number == mark.segment || $0.hasWrite(from: 0) } ?? 0
    for position in files.indices.prefix(used + 1) {
      result.head = try scan(files, position)
      result.segments[position].byteCount = result.head
      result.segments[position].preparedThrough = files[position].byteCount
      if !result.head.isMultiple(of: LogEncoding.blockBytes) {
        result.unalignedThrough = result.segments[position].number
      }
    }
    result.generation = max(generation ?? 0, mark.generation)
    if !repaired.isEmpty { try syncAll() }
    try requireReadable(files)
    if used + 1 < result.segments.count { try dropSegments(after: used) }
    finishGroups()
    if let last = files.prefix(used + 1).last { try wipeTail(last) }
  }

  /// Takes every good record of a segment; returns where the next write starts.
  private mutating func scan(
    _ files: [MappedFile], _ position: Int
  ) throws(ReplicationError) -> Int {
    let file = files[position]
    var offset = 0
    while true {
      guard let write = file.write(from: offset) else { break }
      skipped += write.start - offset
      if try !take(write, files, position) { return write.start }
      if !write.isAligned { result.unalignedThrough = result.segments[position].number }
      offset = write.start + write.byteCount
    }
    if mark.segment == file.number, offset < Int(mark.offset),
      files[(position + 1)...].allSatisfy({ !$0.hasWrite(from: 0) })
    {
      // Durable writes have vanished without a trace.
      lose(bytes: skipped + Int(mark.offset) - offset, from: file.number, offset)
      skipped = 0
      return Int(mark.offset)
    }
    skipped += file.byteCount - offset
    return offset
  }

  /// Whether neither a later write nor the superblock shows that a write was durable.
  private func isLast(_ write: LogWrite, _ files: [MappedFile], _ position: Int) -> Bool {
    let end = write.start + write.byteCount
    let file = files[position]
    if mark.segment > file.number || mark.segment == file.number && Int(mark.offset) >= end {
      return false
    }
    return !file.hasWrite(from: end)
      && files[(position + 1)...].allSatisfy { !$0.hasWrite(from: 0) }
  }

  /// Indexes the records of a write; false if the log ends there.
  private mutating func take(
    _ write: LogWrite, _ files: [MappedFile], _ position: Int
  ) throws(ReplicationError) -> Bool {
    let file = files[position]
    var image: [UInt8]?
    switch file.check(write) {
    case .whole: result.counts[.wholeWrite] += 1
    case .damaged:
      var copy = file.copy(write)
      switch file.repair(&copy, write) {
      case .parity: result.counts[.parityRepaired] += 1
      case .records: result.counts[.recordsRepaired] += 1
      case .none:
        if isLast(write, files, position) {
          result.counts[.tornWrite] += 1
          return false
        }
        try salvage(write, file, position)
        return true
      }
      try Files.repair(result.segments[position].descriptor, file.path, with: copy, at: write.start)
      repaired[file.number, default: []].append(write.start..<write.start + write.byteCount)
      image = copy
    }
    var offset = 0
    while let record = file.record(write, at: offset, image) {
      if offset == 0 { noteGeneration(record.generation, file.number, write.start) }
      if record.kind == UInt16(CYC_LOG_END) { break }
      if record.kind == UInt16(CYC_LOG_ENTRY) {
        guard let header = file.header(write, at: offset, image) else {
          throw damaged("\(file.path) has a malformed entry record", write.start + offset)
        }
        try take(header, record, position)
      } else {
        try take(record, file.path)
      }
      offset = LogEncoding.align(offset + Int(record.size), Int(CYC_LOG_RECORD_ALIGNMENT))
    }
    return true
  }

  /// Records the next write's number. Any writes missing before it are lost entirely.
  private mutating func noteGeneration(_ number: UInt64, _ segment: UInt32, _ offset: Int) {
    let isNext = generation.map { number == $0 + 1 } ?? (skipped == 0)
    if !isNext { lose(bytes: skipped, from: segment, offset) }
    skipped = 0
    generation = number
  }

  /// Indexes the intact records of a write that is beyond repair.
  private mutating func salvage(
    _ write: LogWrite, _ file: MappedFile, _ position: Int
  ) throws(ReplicationError) {
    var offset = 0
    var hasEnd = false
    while let (found, record) = file.find(in: write, from: offset) {
      if generation != record.generation {
        noteGeneration(record.generation, file.number, write.start)
      }
      if found > offset { lose(bytes: found - offset, from: file.number, write.start + 1) }
      offset = LogEncoding.align(found + Int(record.size), Int(CYC_LOG_RECORD_ALIGNMENT))
      if record.kind == UInt16(CYC_LOG_END) {
        hasEnd = true
        break
      }
      if record.kind != UInt16(CYC_LOG_ENTRY) {
        result.counts[.recordSalvaged] += 1
        try take(record, file.path)
      } else if let header = file.header(write, at: found, nil) {
        if file.isIntact(write, at: found) {
          result.counts[.recordSalvaged] += 1
          try take(header, record, position)
        } else {
          result.counts[.entryDamaged] += 1
          try lose(header, record, file.path)
        }
      } else if Int(record.group) < result.groups.count {
        result.counts[.entryLost] += 1
        lose(Int(record.group), slots: 1, from: file.number, write.start + 1)
      }
    }
    if !hasEnd { lose(bytes: write.length - offset, from: file.number, write.start + 1) }
  }

  // MARK: Records

  /// Applies a promise or drop record.
  private mutating func take(_ record: cyc_log_prefix, _ path: String) throws(ReplicationError) {
    let group = try group(record, path)
    result.records += 1
    switch Int(record.kind) {
    case CYC_LOG_PROMISE:
      let ballot = Ballot(round: record.round, node: NodeID(rawValue: record.node))
      result.groups[group].promised = max(result.groups[group].promised, ballot)
    case CYC_LOG_FORGOT:
      result.groups[group].forgotten = max(result.groups[group].forgotten, record.round)
    default:
      result.groups[group].forgotten = max(result.groups[group].forgotten, record.round)
      // Otherwise the snapshot dates from after the node rejoined, and covers everything.
      if record.round >= result.groups[group].index.base {
        result.groups[group] = RecoveredGroup(
          promised: result.groups[group].promised, index: SlotIndex(), isDropped: true,
          forgotten: result.groups[group].forgotten)
      }
    }
  }

  /// Indexes the record of an entry.
  private mutating func take(
    _ header: WireHeader, _ record: cyc_log_prefix, _ position: Int
  ) throws(ReplicationError) {
    let group = try group(record, result.segments[position].path)
    guard header.kind == .accept, header.group == record.group, header.slot >= 1 else {
      throw damaged(
        "\(result.segments[position].path) has an entry that does not match its record",
        Int(record.offset))
    }
    note(header, group)
    let location = LogLocation(
      segment: record.segment, offset: record.offset + UInt32(CYC_LOG_PREFIX_SIZE),
      byteCount: record.size - UInt32(CYC_LOG_PREFIX_SIZE))
    let entered = result.groups[group].index.enter(location, slot: header.slot)
    precondition(entered, "the slots before it were just seen to")
    result.segments[position].note(header.slot, group: group)
    result.records += 1
  }

  /// Records an entry of which only the header is intact.
  private mutating func lose(
    _ header: WireHeader, _ record: cyc_log_prefix, _ path: String
  ) throws(ReplicationError) {
    let group = try group(record, path)
    guard header.kind == .accept, header.group == record.group, header.slot >= 1 else {
      throw damaged("\(path) has an entry that does not match its record", Int(record.offset))
    }
    note(header, group)
    result.groups[group].index.lose(header.slot)
  }

  private mutating func note(_ header: WireHeader, _ group: Int) {
    if result.groups[group].isDropped {
      // The node rejoined. All earlier data was removed first, so the snapshot is a newer one.
      result.groups[group].isDropped = false
      result.groups[group].index = SlotIndex(base: snapshots[group])
      result.groups[group].commit = snapshots[group]
    }
    let last = result.groups[group].index.last
    if header.slot > last + 1 {
      let missing = header.slot - 1 - last
      if missing > gapMax(group) {
        // No record can supply the earlier slots: they were in a snapshot that is gone.
        result.groups[group].isStateLost = true
        result.groups[group].index = SlotIndex(base: header.slot - 1)
      } else {
        result.groups[group].index.extend(through: header.slot - 1)
        if missing > result.groups[group].lostCount {
          result.groups[group].missingThrough = header.slot - 1
        }
      }
    }
    result.groups[group].promised = max(result.groups[group].promised, header.ballot)
    result.groups[group].commit = max(result.groups[group].commit, header.commit)
  }

  /// The most consecutive slots of a group that can lack a record while its snapshot is there.
  private func gapMax(_ group: Int) -> Slot {
    result.groups[group].lostCount + folder.superblock.content.groups[group].damagedSpan
      + Self.undecidedMax
  }

  /// Whether a slot lacks its record although no damage, present or recorded, accounts for that.
  private func hasUnexplainedHole(_ group: Int) -> Bool {
    guard let hole = result.groups[group].index.firstHole else { return false }
    return hole <= result.groups[group].missingThrough
      && hole < folder.superblock.content.groups[group].firstHole ?? .max
  }

  private func group(_ record: cyc_log_prefix, _ path: String) throws(ReplicationError) -> Int {
    guard Int(record.group) < result.groups.count else {
      throw damaged(
        "\(path) has a record of unknown group \(record.group)", Int(record.offset))
    }
    return Int(record.group)
  }

  // MARK: Damage

  private func requireReadable(_ files: [MappedFile]) throws(ReplicationError) {
    var count = 0
    for file in files {
      let restored = repaired[file.number] ?? []
      count += file.lostPages.count { page in !restored.contains { $0.contains(page) } }
      if count > 1 { throw Files.unreadable(file.path) }
    }
  }

  /// Handles unreadable bytes before a position, which may have held records of any group.
  private mutating func lose(bytes: Int, from segment: UInt32, _ offset: Int) {
    // Fewer bytes cannot have held an entry, and the superblock duplicates all other records.
    guard bytes >= LogRecovery.entryBytesMin else { return }
    result.counts[.bytesLost] += UInt64(bytes)
    for group in result.groups.indices {
      lose(group, slots: Slot(bytes / LogRecovery.entryBytesMin), from: segment, offset)
    }
  }

  /// Handles the loss of up to `slots` records of a group: possibly undecided slots become unknown.
  private mutating func lose(_ group: Int, slots: Slot, from segment: UInt32, _ offset: Int) {
    let index = result.groups[group].index
    // The missing slots have appeared since, so this damage is unrelated.
    if !hasUnexplainedHole(group) { result.groups[group].missingThrough = 0 }
    result.groups[group].index.lose(from: result.groups[group].commit + 1)
    let isMarked =
      mark.generation > 0 && (segment, offset) <= (mark.segment, Int(mark.offset))
    let known = isMarked ? folder.superblock.content.groups[group].last : index.last + slots
    result.groups[group].reach = max(result.groups[group].reach + (isMarked ? 0 : slots), known)
    result.groups[group].lostCount += slots
  }

  private mutating func finishGroups() {
    for (group, mark) in folder.superblock.content.groups.enumerated() {
      var found = result.groups[group]
      found.promised = max(found.promised, mark.promised)
      found.forgotten = max(found.forgotten, mark.forgotten)
      // Builds before the first release repeated only the forgotten slot, not the drop itself.
      let hasNothing = found.index.isEmpty && found.index.base == 0 && found.reach == 0
      if found.forgotten > 0, hasNothing, mark.last == 0 { found.isDropped = true }
      // The last slots may be holes whose damaged segment has been dropped.
      if let hole = mark.firstHole, hole <= found.index.last + 1 {
        found.reach = max(found.reach, mark.last)
      }
      // Only a snapshot had them, and it is gone.
      let isMissing =
        found.index.isEmpty && found.reach == 0 && found.index.base < mark.last
        || found.reach > found.index.last + gapMax(group) || hasUnexplainedHole(group)
      if found.isStateLost || isMissing && !found.isDropped {
        result.counts[.stateLost] += 1
        found = RecoveredGroup(
          promised: found.promised, index: SlotIndex(), isDropped: true,
          forgotten: max(found.forgotten, found.index.last, mark.last), isStateLost: true)
      } else if !found.isDropped {
        found.commit = max(found.commit, mark.commit)
        if found.reach > 0 { found.index.extend(through: found.reach) }
        result.counts[.slotUnknown] += UInt64(found.index.holes.count)
      }
      result.groups[group] = found
    }
  }

  private mutating func dropSegments(after position: Int) throws(ReplicationError) {
    while result.segments.count > position + 1 {
      let segment = result.segments.removeLast()
      Files.close(segment.descriptor)
      try Files.remove(segment.path)
    }
    try Files.syncFolder(folder.path)
  }

  private func syncAll() throws(ReplicationError) {
    for segment in result.segments { try Files.sync(segment.descriptor, segment.path) }
  }

  /// Zeroes a torn write, so that no part of it can ever follow a new record.
  ///
  /// Data from the file's earlier use as another segment stays, because it cannot pass as a record.
  private mutating func wipeTail(_ file: MappedFile) throws(ReplicationError) {
    guard result.counts[.tornWrite] > 0 || file.find(from: result.head) != nil else { return }
    let segment = result.segments[result.segments.count - 1]
    guard result.head.isMultiple(of: LogEncoding.blockBytes) else {
      // The torn write shares a physical sector with acknowledged ones, which must not be
      // rewritten.
      try Files.replaceTail(of: segment.path, in: folder.path, from: result.head, with: [])
      let descriptor = try Files.open(segment.path, O_RDWR)
      Files.close(segment.descriptor)
      result.segments[result.segments.count - 1].descriptor = descriptor
      result.segments[result.segments.count - 1].preparedThrough = result.head
      return
    }
    let zeros = [UInt8](repeating: 0, count: 1 << 20)
    for offset in stride(from: result.head, to: file.byteCount, by: zeros.count) {
      let count = min(zeros.count, file.byteCount - offset)
      try Files.repair(
        segment.descriptor, segment.path,
        with: count == zeros.count ? zeros : Array(zeros[..<count]),
        at: offset)
    }
    try Files.sync(segment.descriptor, segment.path)
  }

  private func missing(_ segment: UInt64) -> ReplicationError {
    damaged("\(folder.path)/\(LogSegment.name(segment)) is missing", 0)
  }

  private func damaged(_ what: String, _ offset: Int) -> ReplicationError {
    ReplicationError(
      .damagedLog,
      "\(what), so acknowledged entries cannot be read. If other replicas have them, move "
        + "this folder away and start the node with an empty one to resync it")
  }
}
