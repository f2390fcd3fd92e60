import CCycladesWire
import CycladesPaxos
import CycladesTransport
import Glibc

/// The position of an entry's frame in the log.
struct LogLocation {
  var segment: UInt32
  var offset: UInt32
  var byteCount: UInt32
}

/// The write-ahead log that all groups of a reactor share: group commit into preallocated segments.
///
/// Appends are collected until the event loop iteration ends. `flush` then issues them as one write
/// with fsync semantics, and the next batch collects while it is in flight. So an idle log writes
/// at once, a busy one writes ever larger batches, and at most one write is in flight. Large frames
/// are not copied. Each frame follows a prefix that binds it to its position (`cyc_log_record.h`),
/// and each write ends with parity that restores any one of its sectors (`cyc_log_write.h`).
///
/// A promise counts as durable only when the `Superblock` holds it too.
///
/// Overwriting costs half as much as appending, because no metadata has to be synced. So a segment
/// reuses the file of an obsolete one, or else overwrites zeros that a quiet log writes ahead of the head.
///
/// A failed write cannot be retried, but a failed allocation can. So blocks are allocated before they
/// are written, and a full disk only delays the records, like a stalled one.
final class Log: FileCompletion {
  /// Counters since the start.
  struct Counters {
    var writes: UInt64 = 0
    var records: UInt64 = 0
    var bytes: UInt64 = 0
    /// Bytes copied for direct I/O.
    var joinedBytes: UInt64 = 0
    var writeTimes = DurationHistogram()
  }

  private enum Token {
    static let zeros: UInt64 = 1
    static let zerosSynced: UInt64 = 2
    static let folderSynced: UInt64 = 3
    static let write: UInt64 = 4
    static let dropSynced: UInt64 = 5
    static let probe: UInt64 = 6
  }

  private static let zeroChunk = 1 << 20
  /// Batching stops waiting for a write that takes longer than this, in nanoseconds.
  private static let batchWaitMax: UInt64 = 2_000_000

  let folder: DataFolder
  private(set) var counters = Counters()
  private(set) var segments: [LogSegment]
  /// By group.
  private(set) var index: [SlotIndex]
  /// By group: the highest ballot of any record appended so far.
  private(set) var promised: [Ballot]
  /// By group: the slot up to which accepted entries were dropped when the node left the group.
  private(set) var forgotten: [Slot]
  /// By group: whether the last durable record says that the node has left.
  private var isGone: [Bool]
  /// Whether pending records wait for disk space.
  private(set) var isOutOfSpace = false

  private unowned let owner: any LogOwner
  private let reactor: Reactor
  private let segmentBytes: Int
  private let zeros: Bytes
  private var spares: SpareSegments
  /// Nothing is appended to segments up to this one; see also `RecoveredLog.unalignedThrough`.
  private var sealedThrough: UInt64
  private var head: Int
  private var preparedThrough: Int
  private var generation: UInt64
  /// Writes to the last segment.
  private var writer: HeadWriter?
  private var pending: [LogRecord] = []
  private var inFlight: [LogRecord] = []
  /// Empty between calls, and kept for their capacity.
  private var spareRecords: [LogRecord] = []
  private var slices: [Bytes] = []
  private var inFlightBytes = 0
  private(set) var commitWait = CommitWait()
  private(set) var monitor = DiskMonitor()
  private var writing = false
  private var writingSince: UInt64 = 0
  /// When the last write ended, in nanoseconds of the reactor's clock.
  private(set) var idleSince: UInt64 = 0
  private var zeroing = false
  private var zeroFill = ZeroFillPolicy()
  private var failed = false
  private var isStopping = false
  private var isClosed = false
  /// Promises repeated at the start of the last segment that are not durable yet.
  private var repeatedPending = 0
  private var dropping = false
  /// The pending records include a promise or a drop.
  private var hasPendingPromise = false
  /// The highest folder generation heard from each peer.
  private var peerGenerations: [NodeID: UInt64] = [:]
  /// The write in flight counts as done only after the superblock is written.
  private var superblockPending = false
  /// The result of the write in flight, held while the superblock is pending.
  private var writeEnded: Int?
  /// Everything before it is durable.
  private var durablePosition: LogPosition
  private var markedAt: UInt64 = 0

  private static let markInterval: UInt64 = 1_000_000_000

  /// Opens the log for appending after what recovery found.
  init(
    _ recovered: RecoveredLog, folder: DataFolder, reactor: Reactor, segmentBytes: Int,
    hostCount: Int = 1, owner: any LogOwner
  ) throws(ReplicationError) {
    let ballast = Ballast(
      in: folder.path, segmentBytes: segmentBytes, hostCount: hostCount, reactor: reactor)
    folder.ballast = ballast
    self.folder = folder
    self.reactor = reactor
    self.segmentBytes = segmentBytes
    self.owner = owner
    segments = recovered.segments
    spares = try SpareSegments(
      in: folder.path, oldest: recovered.segments.first?.number ?? 1,
      fileBytesMax: 2 * max(segmentBytes, Log.zeroChunk))
    for segment in segments { Files.disableReadahead(segment.descriptor) }
    index = recovered.groups.map(\.index)
    promised = recovered.groups.map(\.promised)
    forgotten = recovered.groups.map(\.forgotten)
    isGone = recovered.groups.map(\.isDropped)
    sealedThrough = recovered.unalignedThrough
    head = recovered.head
    preparedThrough = recovered.head
    generation = recovered.generation
    durablePosition = LogPosition(
      segment: UInt32(recovered.segments.last?.number ?? 0), offset: UInt32(recovered.head),
      generation: recovered.generation)
    do {
      var buffer = try Buffer(minimumCapacity: Log.zeroChunk, in: reactor.pool)
      buffer.appendZeros(Log.zeroChunk)
      zeros = buffer.freeze()
    } catch {
      throw ReplicationError(.ioFailed, "out of memory while opening the log: \(error)")
    }
    if let last = segments.last {
      writer = HeadWriter(last, reactor: reactor, ballast: ballast)
      preparedThrough = max(head, last.preparedThrough)
      // The crash may have come before the segment's leading promises were durable.
      repeatPromises()
    }
    try storeHoles()
  }

  deinit {
    // Still open if the host never started, or failed.
    for segment in segments { Files.close(segment.descriptor) }
  }

  /// Bytes in all segments up to the head.
  var byteCount: Int { segments.dropLast().reduce(head) { $0 + $1.byteCount } }

  /// Whether a write is in flight and should end soon. Proposing now gains nothing over proposing
  /// when it has ended, which gives fewer entries and messages.
  var isWriting: Bool { writing && reactor.now.nanoseconds &- writingSince < Log.batchWaitMax }

  /// Appends a promise; it is reported under `token` when durable.
  func append(promise ballot: Ballot, group: Int, token: UInt64) {
    promised[group] = max(promised[group], ballot)
    hasPendingPromise = true
    pending.append(LogRecord(group: group, content: .promise(ballot), token: token))
  }

  /// Appends an entry's frame; it is reported under `token` when durable. Token 0 marks an entry
  /// that is logged again.
  func append(entry frame: ByteSlice, slot: Slot, ballot: Ballot, group: Int, token: UInt64) {
    promised[group] = max(promised[group], ballot)
    pending.append(LogRecord(group: group, content: .entry(frame, slot), token: token))
  }

  /// Appends a record that this node has dropped a group, which voids what it accepted up to
  /// `slot`.
  func append(dropOf group: Int, through slot: Slot) {
    hasPendingPromise = true
    forgotten[group] = max(forgotten[group], slot)
    pending.append(LogRecord(group: group, content: .drop(slot)))
  }

  /// Whether a drop of the group is not durable yet.
  func isDropping(_ group: Int) -> Bool {
    (pending + inFlight).contains { record in
      if record.group == group, case .drop = record.content { true } else { false }
    }
  }

  /// Whether entries were logged again that are not durable yet.
  var isRelogging: Bool {
    (pending + inFlight).contains { $0.token == 0 && $0.frame != nil }
  }

  /// Starts a group commit of the pending records, unless a write is in flight.
  func flush() {
    if writing || failed || isStopping || isOutOfSpace || pending.isEmpty { return }
    guard let segment = segments.last, head < segmentBytes, segment.number > sealedThrough
    else { return openSegment() }
    guard let (count, length) = allocateWrite() else { return waitForSpace() }
    let byteCount = length + cyc_log_parity_size(length)
    // Wait for zeros in flight, which must not land on records.
    if zeroing && head + byteCount > preparedThrough { return }
    generation += 1
    if count == pending.count {
      swap(&inFlight, &pending)
    } else {
      inFlight.append(contentsOf: pending[..<count])
      pending.removeFirst(count)
    }
    inFlightBytes = byteCount
    do {
      var place = cyc_log_prefix()
      place.log = folder.identity.log
      place.segment = UInt32(segment.number)
      place.start = UInt32(head)
      place.length = UInt32(length)
      place.generation = generation
      let isDirect = writer!.isDirect(byteCount)
      try LogEncoding.encode(
        &inFlight, place, isContiguous: isDirect, pool: reactor.pool, into: &slices)
      writing = true
      writingSince = reactor.now.nanoseconds
      monitor.writeBegan(byteCount: byteCount)
      if isDirect { counters.joinedBytes += UInt64(byteCount) }
      writer!.write(slices, byteCount: byteCount, at: head, completion: self, token: Token.write)
      slices.removeAll(keepingCapacity: true)
    } catch {
      return fail(ReplicationError(.ioFailed, "out of memory for a log write: \(error)"))
    }
    head += byteCount
    preparedThrough = max(preparedThrough, head)
    zeroFill.noteWrite(byteCount: byteCount, afterPause: writingSince &- idleSince)
    if zeroFill.isWorthwhile { zeroAhead(segment) }
    if hasPendingPromise {
      hasPendingPromise = false
      superblockPending = true
      storeSuperblock { [unowned self] in
        superblockPending = false
        if let writeEnded { wrote(writeEnded) }
      }
    }
  }

  /// Allocates the next write, and returns its number of records and its length.
  private func allocateWrite() -> (count: Int, length: Int)? {
    func allocate(_ records: [LogRecord], isForCompaction: Bool) -> (count: Int, length: Int)? {
      let write = LogEncoding.measure(records)
      let end = head + write.length + cyc_log_parity_size(write.length)
      return writer!.allocate(
        through: end, segmentBytes: segmentBytes, isForCompaction: isForCompaction) ? write : nil
    }
    if let write = allocate(pending, isForCompaction: false) { return write }
    // No segment can be dropped before the repeated records are durable.
    guard repeatedPending > 0 else { return nil }
    return allocate(Array(pending.prefix(repeatedPending)), isForCompaction: true)
  }

  private func waitForSpace() {
    Coverage.mark(.logOutOfSpace)
    isOutOfSpace = true
  }

  /// A reactor's file operation ended.
  func completed(_ token: UInt64, result: Int) {
    defer { if isStopping { closeWhenIdle() } }
    switch token {
    case Token.write: wrote(result)
    case Token.zeros: zerosWritten(result)
    case Token.zerosSynced:
      zeroing = false
      if result < 0 { return fail(Files.failure("sync", path, Int32(-result))) }
      flush()
    case Token.dropSynced, Token.probe:
      if token == Token.probe { monitor.ended(.probe) } else { dropping = false }
      if result < 0 { return fail(Files.failure("sync folder", folder.path, Int32(-result))) }
    default:
      writing = false
      if result < 0 { return fail(Files.failure("sync folder", folder.path, Int32(-result))) }
      flush()
    }
  }

  private func wrote(_ result: Int) {
    if superblockPending {
      writeEnded = result
      return
    }
    writeEnded = nil
    monitor.ended(.write)
    writing = false
    idleSince = reactor.now.nanoseconds
    if failed { return }
    if result != inFlightBytes {
      let code = result < 0 ? Int32(-result) : ENOSPC
      return fail(Files.failure("write", path, code))
    }
    counters.writes += 1
    counters.writeTimes.record(microseconds: (idleSince - min(idleSince, writingSince)) / 1000)
    counters.records += UInt64(inFlight.count)
    counters.bytes += UInt64(result)
    durablePosition = LogPosition(
      segment: UInt32(segments[segments.count - 1].number), offset: UInt32(head),
      generation: generation)
    var records = exchange(&inFlight, with: exchange(&spareRecords, with: []))
    report(records)
    records.removeAll(keepingCapacity: true)
    spareRecords = records
  }

  private func report(_ records: [LogRecord]) {
    let owner = owner
    for record in records {
      note(record)
      // The owner may have stopped the log.
      if isClosed { return }
    }
    // One bit per group, modulo a prime because a host may own only every n-th.
    var groups: UInt64 = 0
    let duration = idleSince - min(idleSince, writingSince)
    for (position, record) in records.enumerated() where record.token > 0 {
      // Tokens are cumulative, so only the last of a group's consecutive records is reported.
      let next = position + 1
      if next < records.count && records[next].group == record.group && records[next].token > 0 {
        continue
      }
      groups |= 1 << (record.group % 61)
      owner.logged(group: record.group, token: record.token)
    }
    commitWait.noteWrite(groupCount: groups.nonzeroBitCount, lasting: duration)
  }

  private func note(_ record: LogRecord) {
    switch record.content {
    case .promise: break
    case .repeatedPromise, .repeatedDrop: repeatedPending -= 1
    case .entry(_, let slot):
      let entered = index[record.group].enter(record.location, slot: slot)
      precondition(entered, "an entry was logged without the slots before it")
      isGone[record.group] = false
      segments[segments.count - 1].note(slot, group: record.group)
    case .drop(let slot):
      index[record.group] = SlotIndex()
      forgotten[record.group] = max(forgotten[record.group], slot)
      isGone[record.group] = true
      owner.dropped(group: record.group)
    }
  }

  private var path: String { segments.last?.path ?? folder.path }

  private func fail(_ error: ReplicationError) {
    // A failed fsync is never retried: the kernel may have dropped the pages it could not write.
    if failed { return }
    failed = true
    owner.logFailed(error)
  }

  /// Stops writing, and releases the folder once the operations in flight have ended.
  func stop() {
    isStopping = true
    closeWhenIdle()
  }

  /// Stops without even writing the superblock, as in a crash.
  func abandon() {
    failed = true
    stop()
  }

  private func closeWhenIdle() {
    if isClosed || writing || zeroing || dropping || monitor.isProbing || folder.superblock.isBusy {
      return
    }
    isClosed = true
    // If this fails, the next start merely knows less about what was durable.
    if !failed { try? storeMark() }
    writer = nil
    for segment in segments { Files.close(segment.descriptor) }
    segments.removeAll()
    folder.close()
  }
}

// MARK: - The superblock

extension Log {
  /// Probes an idle disk, and retries a write that lacked space. Records the durable position in the
  /// superblock, at most once a second.
  func tick(_ now: UInt64) {
    if !failed, !isStopping, monitor.tick(now) {
      reactor.sync(folder.descriptor, completion: self, token: Token.probe)
    }
    if isOutOfSpace {
      isOutOfSpace = false
      flush()
    }
    guard now - markedAt >= Log.markInterval, !folder.superblock.isBusy, !failed, !isStopping,
      folder.superblock.content.position != durablePosition || !folder.superblock.isEven
    else { return }
    markedAt = now
    storeSuperblock {}
  }

  /// Remembers which data folder a peer uses, and calls back when that is durable.
  func remember(_ peer: NodeID, incarnation: UInt64, _ done: @escaping () -> Void) {
    if isStopping || failed { return }
    folder.superblock.content.identity.peers[peer] = incarnation
    storeSuperblock(done)
  }

  /// Removes the folders and boot records of peers.
  func forget(_ peers: Set<NodeID>) {
    if isStopping || failed { return }
    for peer in peers {
      folder.superblock.content.identity.peers[peer] = nil
      folder.superblock.content.identity.bootRecords[peer] = nil
      peerGenerations[peer] = nil
    }
    storeSuperblock {}
  }

  /// Stores a peer's boot record.
  func remember(_ record: BootRecord, of peer: NodeID) {
    if isStopping || failed { return }
    if folder.identity.bootRecords[peer]?.last.incarnation != record.last.incarnation {
      peerGenerations[peer] = nil
    }
    folder.superblock.content.identity.bootRecords[peer] = record
    storeSuperblock {}
  }

  /// A peer's boot record, with the highest generation heard since.
  func bootRecord(of peer: NodeID) -> BootRecord? {
    var record = folder.identity.bootRecords[peer]
    if let folderGeneration = peerGenerations[peer], let last = record?.last.generation {
      record?.last.generation = max(last, folderGeneration)
    }
    return record
  }

  /// Records the folder generation from a peer's heartbeat.
  func note(folderGeneration: UInt64, of peer: NodeID) {
    if folderGeneration > peerGenerations[peer] ?? 0 { peerGenerations[peer] = folderGeneration }
  }

  /// Remembers that this folder is a copy, and calls back when that is durable.
  func rememberBeingCopy(_ done: @escaping () -> Void) {
    if isStopping || failed { return }
    folder.superblock.content.identity.isCopy = true
    storeSuperblock(done)
  }

  /// Stores the addresses of a `Replica`'s peers, and its own.
  func remember(addresses: [NodeID: AddressRecord], own: String) {
    if isStopping || failed { return }
    folder.superblock.content.identity.addresses = addresses
    folder.superblock.content.identity.ownAddress = own
    storeSuperblock {}
  }

  /// Adds groups, and calls back when records of them may be appended.
  func addGroups(foundedBy founders: [[Member]], _ done: @escaping () -> Void) {
    for _ in founders {
      index.append(SlotIndex())
      promised.append(.zero)
      forgotten.append(0)
      isGone.append(false)
      for position in segments.indices { segments[position].addGroup() }
      folder.superblock.content.groups.append(GroupMark())
    }
    folder.superblock.content.added += founders
    if !isStopping, !failed { storeSuperblock(done) }
  }

  /// Stores the cluster's origin.
  func remember(origin: UInt64) {
    if isStopping || failed { return }
    folder.superblock.content.identity.origin = origin
    storeSuperblock {}
  }

  func remember(_ founders: FounderFolders) {
    if isStopping || failed { return }
    folder.superblock.content.identity.founderFolders = founders
    storeSuperblock {}
  }

  func remember(_ epochs: NodeEpochs) {
    if isStopping || failed { return }
    folder.superblock.content.identity.epochs = epochs
    storeSuperblock {}
  }

  /// Records the cluster version that this folder requires, and calls back when that is durable.
  func remember(requiredVersion: UInt32, _ done: @escaping () -> Void) {
    if isStopping || failed { return }
    folder.superblock.content.identity.requiredVersion = requiredVersion
    storeSuperblock(done)
  }

  /// Writes the superblock, and calls back when it is durable.
  private func storeSuperblock(_ done: @escaping () -> Void) {
    mark()
    folder.superblock.store(reactor) { [self] error in
      if let error { fail(error) }
      done()
      if isStopping { closeWhenIdle() }
    }
  }

  private func storeMark() throws(ReplicationError) {
    storePeerGenerations()
    if folder.superblock.content.position == durablePosition, folder.superblock.isEven,
      folder.identity == folder.superblock.durable.identity
    {
      return
    }
    mark()
    try folder.superblock.storeNow()
  }

  /// Records the holes that recovery found, before compaction can drop the damage that explains
  /// them.
  private func storeHoles() throws(ReplicationError) {
    let before = folder.superblock.content.groups
    for group in index.indices where index[group].firstHole != nil {
      folder.superblock.content.groups[group].last = index[group].last
      folder.superblock.content.groups[group].firstHole = index[group].firstHole
    }
    if folder.superblock.content.groups != before { try folder.superblock.storeNow() }
  }

  private func storePeerGenerations() {
    for peer in peerGenerations.keys {
      folder.superblock.content.identity.bootRecords[peer] = bootRecord(of: peer)
    }
  }

  private func mark() {
    // Peers' generations alone must not cause a write. It would raise this folder's generation, and
    // the nodes would trigger each other forever.
    if folder.superblock.content.position != durablePosition { storePeerGenerations() }
    folder.superblock.content.position = durablePosition
    for group in index.indices {
      let before = folder.superblock.content.groups[group].commit
      folder.superblock.content.groups[group] = GroupMark(
        promised: promised[group], forgotten: forgotten[group], last: index[group].last,
        commit: max(before, owner.decided(group: group)), firstHole: index[group].firstHole)
    }
  }
}

// MARK: - Segments

extension Log {
  /// Starts the next segment. Writing resumes when its directory entry is durable.
  private func openSegment() {
    guard !zeroing, let ballast = folder.ballast else { return }
    let number = (segments.last?.number ?? 0) + 1
    if let position = segments.indices.last { segments[position].byteCount = head }
    do {
      let segment = try ballast.creatingFile { () throws(ReplicationError) in
        try LogSegment.create(number, in: folder.path, groupCount: index.count, &spares)
      }
      Files.disableReadahead(segment.descriptor)
      segments.append(segment)
      writer = HeadWriter(segment, reactor: reactor, ballast: ballast)
      preparedThrough = segment.preparedThrough
    } catch {
      return Files.isOutOfSpace(error) ? waitForSpace() : fail(error)
    }
    head = 0
    writing = true
    repeatPromises()
    reactor.sync(folder.descriptor, completion: self, token: Token.folderSynced)
  }

  /// Repeats every group's promise and drop at the start of the segment, so that no older segment
  /// is needed for them, however long the group is idle.
  private func repeatPromises() {
    var records: [LogRecord] = []
    for group in index.indices {
      if promised[group] != .zero {
        records.append(LogRecord(group: group, content: .repeatedPromise(promised[group])))
      }
      if forgotten[group] > 0 || isGone[group] {
        let drop = LogRecord.Content.repeatedDrop(forgotten[group], isGone: isGone[group])
        records.append(LogRecord(group: group, content: drop))
      }
    }
    // Those that a restart repeated may not have fitted into the last segment.
    pending.replaceSubrange(..<repeatedPending, with: records)
    repeatedPending = records.count
  }

  private func zeroAhead(_ segment: LogSegment) {
    if zeroing || failed || isStopping || preparedThrough >= segmentBytes { return }
    if preparedThrough - head >= Log.zeroChunk / 2 || folder.ballast?.isDiskShort == true { return }
    // A gap lets the next writes pass the zeros in flight. It ends at a page, because the page cache
    // would write a part of one back whole, which could undo a direct write.
    let start = LogEncoding.align(
      max(preparedThrough, head + Log.zeroChunk / 4), Int(getpagesize()))
    guard start < segmentBytes,
      writer!.allocateIfFree(through: start + Log.zeroChunk, segmentBytes: segmentBytes)
    else { return }
    preparedThrough = start
    zeroing = true
    reactor.write(
      [zeros], to: segment.descriptor, at: Int64(preparedThrough), durable: false, completion: self,
      token: Token.zeros)
  }

  private func zerosWritten(_ result: Int) {
    guard result == Log.zeroChunk, let segment = segments.last else {
      zeroing = false
      return fail(Files.failure("extend", path, result < 0 ? Int32(-result) : ENOSPC))
    }
    preparedThrough += Log.zeroChunk
    reactor.sync(segment.descriptor, completion: self, token: Token.zerosSynced)
  }
}

// MARK: - Compaction

extension Log {
  /// A group that keeps the oldest segment from being dropped, given the slot that each group's
  /// snapshot covers; `nil` if there is none.
  func pinning(_ covered: (Int) -> Slot) -> Int? {
    guard segments.count > 1 else { return nil }
    let oldest = segments[0]
    return index.indices.first { group in
      let slot = covered(group)
      // The segment's entries may have been logged again since.
      return oldest.lastSlots[group] > slot
        && index[group].last(inSegmentsThrough: oldest.number) > slot
    }
  }

  /// Drops the oldest segment if durable snapshots cover all of its entries.
  ///
  /// The next one can be dropped only when this removal is durable, so that a crash leaves no gap.
  /// Call again later for more.
  func dropOldest(_ covered: (Int) -> Slot) {
    if dropping || failed || isStopping || repeatedPending > 0 { return }
    guard segments.count > 1, pinning(covered) == nil else { return }
    let segment = segments.removeFirst()
    defer { Files.release(segment.descriptor) }
    do {
      try spares.keep(segment)
    } catch {
      return fail(error)
    }
    dropping = true
    reactor.sync(folder.descriptor, completion: self, token: Token.dropSynced)
    for group in index.indices {
      let slot = index[group].last(inSegmentsThrough: segment.number)
      guard slot > index[group].base else { continue }
      index[group].drop(through: slot)
      owner.compacted(group: group, through: slot)
    }
  }

  /// Ends the last segment early if it has entries, so that it can be dropped.
  func sealSegment() {
    guard let last = segments.last, last.lastSlots.contains(where: { $0 > 0 }) else { return }
    sealedThrough = last.number
    if !writing, !failed, !isStopping { openSegment() }
  }

  /// Deletes the spare segments, to free disk space.
  func dropSpares() {
    do {
      try spares.removeAll()
    } catch {
      fail(error)
    }
  }

  /// Forgets a group's entries up to `slot`, because a peer's snapshot covers them.
  func installed(group: Int, through slot: Slot) {
    isGone[group] = false
    index[group].drop(through: slot)
  }
}
