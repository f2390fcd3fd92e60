import CCycladesWire
import CycladesPaxos
import CycladesTransport
import Glibc

/// Where an entry's frame stands in the log.
struct LogLocation {
  var segment: UInt32
  var offset: UInt32
  var byteCount: UInt32
}

/// What the log reports to: the host.
protocol LogOwner: AnyObject {
  /// Everything appended for `group` up to `token` is durable.
  func logged(group: Int, token: UInt64)
  /// Everything up to this slot of `group` is decided, as far as is known.
  func decided(group: Int) -> Slot
  /// The log no longer holds any entry of `group` up to this slot.
  func compacted(group: Int, through: Slot)
  /// The log holds nothing of `group` any more but its promise.
  func dropped(group: Int)
  /// The log cannot go on: nothing more will be reported durable.
  func logFailed(_ error: ReplicationError)
}

/// One write-ahead log for all groups of a reactor: group commit into preallocated segments.
///
/// Appends gather until the turn ends. `flush` then issues them as one durable write, and while that
/// write is under way the next one gathers: an idle log writes at once, a busy one in ever larger
/// batches, and there is never more than one write in flight. Frames are written as they are, by
/// reference; each is preceded by a prefix that binds it to its place (`cyc_log_record.h`), and behind
/// all of a write stands a parity that makes up for any sector of it that rots (`cyc_log_write.h`).
///
/// Promises are durable when the superblock holds them, too; see there for what it is good for.
///
/// Overwriting is half the price of appending: no metadata has to reach the disk with the data. So a
/// segment is written over one that is no longer needed, and where there is none yet, over zeros that are
/// written ahead of the head.
final class Log: FileCompletion {
  /// Figures of the log since the start.
  struct Counters {
    var writes: UInt64 = 0
    var records: UInt64 = 0
    var bytes: UInt64 = 0
    /// Copied to be written past the page cache.
    var joinedBytes: UInt64 = 0
  }

  private enum Token {
    static let zeros: UInt64 = 1
    static let zerosSynced: UInt64 = 2
    static let folderSynced: UInt64 = 3
    static let write: UInt64 = 4
    static let dropSynced: UInt64 = 5
  }

  private static let zeroChunk = 1 << 20
  /// Nobody waits for a write that takes longer than this, in nanoseconds.
  private static let gatherMax: UInt64 = 2_000_000

  let folder: DataFolder
  private(set) var counters = Counters()
  private(set) var segments: [LogSegment]
  /// By group.
  private(set) var index: [SlotIndex]
  /// By group: the highest ballot of any record appended so far.
  private(set) var promised: [Ballot]
  /// By group: what was accepted up to this slot was dropped when the node left the group.
  private(set) var forgotten: [Slot]
  /// By group: whether the last that is durable of it is that the node has left.
  private var isGone: [Bool]

  private unowned let owner: any LogOwner
  private let reactor: Reactor
  private let segmentBytes: Int
  private let zeros: Bytes
  private var spares: SpareSegments
  /// Nothing is appended to segments up to this one, see `RecoveredLog.unalignedThrough`.
  private let unalignedThrough: UInt64
  private var head: Int
  private var preparedThrough: Int
  private var generation: UInt64
  /// For the last segment.
  private var writer: HeadWriter?
  private var gathered: [LogRecord] = []
  private var inFlight: [LogRecord] = []
  private var inFlightBytes = 0
  private var writing = false
  private var writingSince: UInt64 = 0
  /// When the last write ended, in nanoseconds of the reactor's clock.
  private(set) var idleSince: UInt64 = 0
  private var zeroing = false
  private var failed = false
  private var isStopping = false
  private var isClosed = false
  /// Promises repeated at the start of the last segment that are not durable yet.
  private var repeatedPending = 0
  private var dropping = false
  /// A promise, or that a group was left, is among what was gathered.
  private var gatheredPromise = false
  /// How old the folders of peers have become.
  private var ages: [NodeID: UInt64] = [:]
  /// The superblock has to be written before the write under way counts as done.
  private var superblockPending = false
  /// How the write under way ended, while the superblock is pending.
  private var writeEnded: Int?
  /// Everything before it is durable.
  private var durablePosition: LogPosition
  private var markedAt: UInt64 = 0

  private static let markInterval: UInt64 = 1_000_000_000

  /// Goes on behind what `recovered` found.
  init(
    _ recovered: RecoveredLog, folder: DataFolder, reactor: Reactor, segmentBytes: Int,
    owner: any LogOwner
  ) throws(ReplicationError) {
    self.folder = folder
    self.reactor = reactor
    self.segmentBytes = segmentBytes
    self.owner = owner
    segments = recovered.segments
    spares = try SpareSegments(
      in: folder.path, oldest: recovered.segments.first?.number ?? 1,
      fileBytesMax: 2 * max(segmentBytes, Log.zeroChunk))
    for segment in segments { Files.readNothingAhead(segment.descriptor) }
    index = recovered.groups.map(\.index)
    promised = recovered.groups.map(\.promised)
    forgotten = recovered.groups.map(\.forgotten)
    isGone = recovered.groups.map(\.isDropped)
    unalignedThrough = recovered.unalignedThrough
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
      throw ReplicationError(.ioFailed, "no memory for the log: \(error)")
    }
    if let last = segments.last {
      writer = HeadWriter(last, reactor: reactor)
      preparedThrough = max(head, last.preparedThrough)
      // The crash may have come before those at the start of the last segment were durable.
      repeatPromises()
    }
    try storeHoles()
  }

  deinit {
    // Of a host that never began, or could not go on.
    for segment in segments { Files.close(segment.descriptor) }
  }

  /// Bytes in all segments up to the head.
  var byteCount: Int { segments.dropLast().reduce(head) { $0 + $1.byteCount } }

  /// Whether a write is under way that should end soon: what is proposed meanwhile gains nothing over
  /// what is proposed when it has ended, and gathers into fewer entries and messages.
  var isWriting: Bool { writing && reactor.now.nanoseconds &- writingSince < Log.gatherMax }

  /// Appends a promise; it is reported under `token` when durable.
  func append(promise ballot: Ballot, group: Int, token: UInt64) {
    promised[group] = max(promised[group], ballot)
    gatheredPromise = true
    gathered.append(LogRecord(group: group, content: .promise(ballot), token: token))
  }

  /// Appends an entry by its frame; it is reported under `token` when durable. 0 is for one that is logged
  /// again.
  func append(entry frame: Bytes, slot: Slot, ballot: Ballot, group: Int, token: UInt64) {
    promised[group] = max(promised[group], ballot)
    gathered.append(LogRecord(group: group, content: .entry(frame, slot), token: token))
  }

  /// Appends that this node has no part in a group any more; what it accepted, perhaps up to `slot`, does not
  /// count.
  func append(dropOf group: Int, behind slot: Slot) {
    gatheredPromise = true
    forgotten[group] = max(forgotten[group], slot)
    gathered.append(LogRecord(group: group, content: .drop(slot)))
  }

  /// Whether it is not durable yet that this node has left the group.
  func isDropping(_ group: Int) -> Bool {
    (gathered + inFlight).contains { record in
      if record.group == group, case .drop = record.content { true } else { false }
    }
  }

  /// Whether entries were logged again that are not durable yet.
  var isRepeating: Bool {
    (gathered + inFlight).contains { $0.token == 0 && $0.frame != nil }
  }

  /// Starts writing what was gathered, unless a write is under way.
  func flush() {
    if writing || failed || isStopping || gathered.isEmpty { return }
    guard let segment = segments.last, head < segmentBytes, segment.number > unalignedThrough
    else { return openSegment() }
    let (count, length) = LogEncoding.measure(gathered)
    let byteCount = length + cyc_log_parity_size(length)
    // Zeros on their way to the disk must not land on records: wait for them.
    if zeroing && head + byteCount > preparedThrough { return }
    generation += 1
    inFlight.append(contentsOf: gathered[..<count])
    gathered.removeFirst(count)
    inFlightBytes = byteCount
    do {
      var place = cyc_log_prefix()
      place.log = folder.identity.log
      place.segment = UInt32(segment.number)
      place.start = UInt32(head)
      place.length = UInt32(length)
      place.generation = generation
      let slices = try LogEncoding.encode(&inFlight, place, pool: reactor.pool)
      writing = true
      writingSince = reactor.now.nanoseconds
      counters.joinedBytes += UInt64(
        try writer!.write(
          slices, byteCount: byteCount, at: head, completion: self, token: Token.write))
    } catch {
      return fail(ReplicationError(.ioFailed, "no memory for a log write: \(error)"))
    }
    head += byteCount
    preparedThrough = max(preparedThrough, head)
    zeroAhead(segment)
    if gatheredPromise {
      gatheredPromise = false
      superblockPending = true
      storeSuperblock { [unowned self] in
        superblockPending = false
        if let writeEnded { wrote(writeEnded) }
      }
    }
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
    case Token.dropSynced:
      dropping = false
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
    writing = false
    idleSince = reactor.now.nanoseconds
    if failed { return }
    if result != inFlightBytes {
      let code = result < 0 ? Int32(-result) : ENOSPC
      return fail(Files.failure("write", path, code))
    }
    counters.writes += 1
    counters.records += UInt64(inFlight.count)
    counters.bytes += UInt64(result)
    durablePosition = LogPosition(
      segment: UInt32(segments[segments.count - 1].number), offset: UInt32(head),
      generation: generation)
    let records = inFlight
    inFlight.removeAll(keepingCapacity: true)
    for record in records {
      note(record)
      // Its owner may have found that it cannot go on.
      if isClosed { return }
    }
    for (position, record) in records.enumerated() where record.token > 0 {
      // Tokens are cumulative: of a run of records of one group, the last speaks for all.
      let next = position + 1
      if next < records.count && records[next].group == record.group && records[next].token > 0 {
        continue
      }
      owner.logged(group: record.group, token: record.token)
    }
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
    // A failed sync is never retried: the kernel may have dropped the pages it could not write.
    if failed { return }
    failed = true
    owner.logFailed(error)
  }

  /// Writes nothing more, and lets go of the folder when what is under way has ended.
  func stop() {
    isStopping = true
    closeWhenIdle()
  }

  /// Writes nothing at all any more, not even the mark: the machine under it is gone.
  func abandon() {
    failed = true
    stop()
  }

  private func closeWhenIdle() {
    if isClosed || writing || zeroing || dropping || folder.superblock.isBusy { return }
    isClosed = true
    // Without the mark the next start only knows less of what was durable.
    if !failed { try? storeMark() }
    writer = nil
    for segment in segments { Files.close(segment.descriptor) }
    segments.removeAll()
    folder.close()
  }
}

// MARK: - The superblock

extension Log {
  /// Lets the superblock name the place up to which all is durable, once a second when it has moved.
  func tick(_ now: UInt64) {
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

  /// Remembers a peer's last life.
  func remember(_ life: KnownLife, of peer: NodeID) {
    if isStopping || failed { return }
    if folder.identity.lives[peer]?.last.folder != life.last.folder { ages[peer] = nil }
    folder.superblock.content.identity.lives[peer] = life
    storeSuperblock {}
  }

  /// What is known of a peer's lives.
  func life(of peer: NodeID) -> KnownLife? {
    var life = folder.identity.lives[peer]
    if let age = ages[peer], let last = life?.last.age { life?.last.age = max(last, age) }
    return life
  }

  /// Hears how old a peer's folder is by now.
  func note(age: UInt64, of peer: NodeID) {
    if age > ages[peer] ?? 0 { ages[peer] = age }
  }

  /// Remembers that this folder is a copy, and calls back when that is durable.
  func rememberBeingCopy(_ done: @escaping () -> Void) {
    if isStopping || failed { return }
    folder.superblock.content.identity.isCopy = true
    storeSuperblock(done)
  }

  /// Remembers what tells the cluster from others of its name.
  func remember(origin: UInt64) {
    if isStopping || failed { return }
    folder.superblock.content.identity.origin = origin
    storeSuperblock {}
  }

  /// Records the cluster version that this folder requires, and calls back when that is durable.
  func remember(requiredVersion: UInt32, _ done: @escaping () -> Void) {
    if isStopping || failed { return }
    folder.superblock.content.identity.requiredVersion = requiredVersion
    storeSuperblock(done)
  }

  /// Writes what is known now, and calls back when it is durable.
  private func storeSuperblock(_ done: @escaping () -> Void) {
    mark()
    folder.superblock.store(reactor) { [self] error in
      if let error { fail(error) }
      done()
      if isStopping { closeWhenIdle() }
    }
  }

  private func storeMark() throws(ReplicationError) {
    keepAges()
    if folder.superblock.content.position == durablePosition, folder.superblock.isEven,
      folder.identity == folder.superblock.durable.identity
    {
      return
    }
    mark()
    try folder.superblock.storeNow()
  }

  /// Records the holes that recovery found, before compaction can drop the damage that explains them.
  private func storeHoles() throws(ReplicationError) {
    let before = folder.superblock.content.groups
    for group in index.indices where index[group].firstHole != nil {
      folder.superblock.content.groups[group].last = index[group].last
      folder.superblock.content.groups[group].firstHole = index[group].firstHole
    }
    if folder.superblock.content.groups != before { try folder.superblock.storeNow() }
  }

  private func keepAges() {
    for peer in ages.keys { folder.superblock.content.identity.lives[peer] = life(of: peer) }
  }

  private func mark() {
    // By themselves they are no reason to write: it makes this folder older, and peers would go on like that for ever.
    if folder.superblock.content.position != durablePosition { keepAges() }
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
  /// Begins the next segment; writing goes on when its name is durable.
  private func openSegment() {
    if zeroing { return }
    let number = (segments.last?.number ?? 0) + 1
    if let position = segments.indices.last { segments[position].byteCount = head }
    do {
      let segment = try LogSegment.create(
        number, in: folder.path, groupCount: index.count, &spares)
      Files.readNothingAhead(segment.descriptor)
      segments.append(segment)
      writer = HeadWriter(segment, reactor: reactor)
      preparedThrough = segment.preparedThrough
    } catch {
      return fail(error)
    }
    head = 0
    writing = true
    repeatPromises()
    reactor.sync(folder.descriptor, completion: self, token: Token.folderSynced)
  }

  /// Puts every group's promise, and what it dropped, at the start of the segment, so that no older
  /// segment is needed for them, however long the group is idle.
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
    gathered.insert(contentsOf: records, at: 0)
    repeatedPending = records.count
  }

  private func zeroAhead(_ segment: LogSegment) {
    if zeroing || failed || isStopping || preparedThrough >= segmentBytes { return }
    if preparedThrough - head >= Log.zeroChunk / 2 { return }
    // The rest of the page that records are written to is zero already, and left alone: through the cache
    // it would be written as a whole, and might bring back what a direct write has just replaced.
    preparedThrough = LogEncoding.align(preparedThrough, Int(getpagesize()))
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
  /// A group that alone keeps the oldest segment from being dropped, given the slot up to which each
  /// group's snapshot stands for its entries; `nil` when no group does.
  func pinning(_ covered: (Int) -> Slot) -> Int? {
    guard segments.count > 1 else { return nil }
    let oldest = segments[0]
    return index.indices.first { group in
      let slot = covered(group)
      // The segment may hold what was logged again since.
      return oldest.lastSlots[group] > slot
        && index[group].last(inSegmentsThrough: oldest.number) > slot
    }
  }

  /// Drops the oldest segment when a durable snapshot stands for every entry in it.
  ///
  /// One at a time: the next waits until the name of this one has gone for good, so that what a
  /// crash leaves has no hole. Call again later for more.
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

  /// Gives back the room of segments that wait to be written over.
  func dropSpares() {
    do {
      try spares.removeAll()
    } catch {
      fail(error)
    }
  }

  /// Forgets a group's entries up to a slot: a snapshot that came from a peer stands for them.
  func installed(group: Int, through slot: Slot) {
    isGone[group] = false
    index[group].drop(through: slot)
  }
}
