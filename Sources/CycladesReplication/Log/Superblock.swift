import CycladesPaxos
import CycladesTransport
import Glibc

/// A group's metadata as of a position in the log.
struct GroupMark: Equatable {
  /// The highest promised ballot, written before any message is sent in it.
  var promised = Ballot.zero
  /// Entries accepted up to this slot were dropped at some time.
  var forgotten: Slot = 0
  /// The last slot with a durable record.
  var last: Slot = 0
  /// Everything up to this slot is decided.
  var commit: Slot = 0
  /// The first slot, at most `last`, whose record is damaged and not replaced yet. Compaction may
  /// drop the damaged segment; then only this distinguishes the hole from a lost snapshot.
  var firstHole: Slot?

  /// How many slots there are from the first hole through `last`; stored in place of `firstHole`.
  var damagedSpan: Slot { firstHole.map { last + 1 - $0 } ?? 0 }
}

/// A position in the log.
struct LogPosition: Equatable {
  var segment: UInt32 = 0
  var offset: UInt32 = 0
  /// The number of the last write before it.
  var generation: UInt64 = 0
}

/// The facts that must survive any damage: the folder's identity, its groups' promises, and the
/// durable position of the log.
///
/// The file holds four consecutive copies:
///
/// ```
///   u64 magic  u128 checksum of the rest  u32 which copy  u32 bytes of the rest
///   rest: u64 sequence  u64 checksum of the one before  u32 segment  u32 offset  u64 generation
///         u32 groups  u32 bytes of identity  group ...  identity  added ...
///   group: u64 round  u32 node  u32 damaged span  u64 forgotten  u64 last  u64 commit
///   added: u8 count  count x { u32 node  u64 incarnation }      the founders of the last groups
/// ```
///
/// The two pairs of copies are written alternately, each with one fsync. So one pair is always
/// complete, and the highest sequence wins. A copy stores its own index, outside the checksum that
/// all four share, and the checksum of its predecessor. That detects a misdirected write and a
/// folder whose history has forked.
///
/// The superblock is written before a promise is sent, so a damaged log never loses one. It is also
/// written once a second while the log advances or the older pair lags. Everything before its
/// position was durable, so data missing there is corruption and not a torn write.
final class Superblock: FileCompletion {
  struct Content: Equatable {
    var sequence: UInt64 = 0
    var parent: UInt64 = 0
    var identity: Identity
    var position = LogPosition()
    var groups: [GroupMark]
    /// The founders of the groups that were added after the folder was created.
    var added: [[Member]] = []

    var addedGroups: [GroupConfiguration] {
      added.enumerated().map {
        GroupConfiguration(id: UInt32(groups.count - added.count + $0), founders: $1)
      }
    }

    /// Whether the node has never promised a ballot, accepted an entry or dropped a replica.
    var isBlank: Bool { groups.allSatisfy { $0 == GroupMark() } }

    /// Whether it has not met a peer either, so that nothing depends on the groups that the folder
    /// was created for.
    var isUnused: Bool { identity.peers.isEmpty && isBlank }
  }

  /// A write of two copies in parallel, followed by an fsync.
  private struct Writing {
    var content: Content
    var byteCount: Int
    var stepsLeft = 3
    var error: ReplicationError?
  }

  static let name = "superblock"
  static let copies = 4
  /// Follows the tokens of the copies.
  private static let syncToken = UInt64(copies)
  private static let magic: UInt64 = 0x6b6c_6275_7370_7963
  private static let headBytes = 32
  private static let pageBytes = 4096
  /// Room for the identity and for added groups. The file is enlarged when that is used up.
  private static let spareBytes = 64 << 10

  let path: String
  /// The content of the next write.
  var content: Content
  /// Copies that were damaged, or older than their twin, when the file was opened.
  private(set) var repairedCopies = 0
  private(set) var descriptor: Int32 = -1
  private var stride: Int
  /// The content that is durable in at least one pair.
  private(set) var durable: Content
  /// The pair that holds `durable`; the other one is written next.
  private var newerPair = 1
  /// Whether both pairs have the same content.
  private(set) var isEven = true
  /// The folder's generation: the highest sequence that survives the loss of the newer pair.
  var folderGeneration: UInt64 { isEven ? durable.sequence : durable.sequence - 1 }
  private var reactor: Reactor!
  private var writing: Writing?
  private var waiting: [(ReplicationError?) -> Void] = []
  private var called: [(ReplicationError?) -> Void] = []

  private init(_ path: String, _ content: Content) {
    self.path = path
    self.content = content
    durable = content
    stride = Superblock.stride(content.groups.count)
  }

  private static func stride(_ groups: Int) -> Int {
    LogEncoding.align(headBytes + 40 + 40 * groups + spareBytes, pageBytes)
  }

  /// Creates the file durably in a folder that has none.
  static func create(
    _ identity: Identity, groups: Int, in folder: String
  ) throws(ReplicationError) -> Superblock {
    let path = folder + "/" + name
    let content = Content(
      identity: identity, groups: Array(repeating: GroupMark(), count: groups))
    let superblock = Superblock(path, content)
    try superblock.replaceFile()
    return superblock
  }

  /// Atomically replaces the file by four copies of the durable content.
  private func replaceFile() throws(ReplicationError) {
    var (file, image) = ([UInt8](), image(durable))
    for copy in 0..<Self.copies {
      image[24] = UInt8(copy)
      file += image + Array(repeating: 0, count: stride - image.count)
    }
    try Files.replace(path, in: String(path.dropLast(Self.name.count + 1)), with: file)
    close()
    descriptor = try Files.open(path, O_RDWR)
    isEven = true
  }

  /// Enlarges the file if a copy no longer fits. That blocks the thread, once in hundreds of groups.
  private func makeRoom(for byteCount: Int) throws(ReplicationError) {
    guard byteCount > stride else { return }
    stride = 2 * byteCount
    try replaceFile()
  }

  /// The newest content in a folder, without locking or changing it; `nil` if the folder has no
  /// superblock, or no intact copy, which `open` refuses.
  static func peek(in folder: String) throws(ReplicationError) -> Content? {
    let path = folder + "/" + name
    guard let descriptor = try Files.ifPresent(Files.open(path, O_RDONLY)) else { return nil }
    defer { Files.close(descriptor) }
    return try readCopies(descriptor, path, stride: Files.size(descriptor, path) / copies)
      .compactMap { $0?.content }.max { $0.sequence < $1.sequence }
  }

  /// Each copy, or `nil` for a damaged one. Throws if the disk returns neither copy of a pair,
  /// because that pair may have the newest promises.
  private static func readCopies(_ descriptor: Int32, _ path: String, stride: Int)
    throws(ReplicationError) -> [(content: Content, checksum: UInt64)?]
  {
    var found: [(content: Content, checksum: UInt64)?] = []
    for pair in 0..<copies / 2 {
      var unreadableCount = 0
      for copy in 2 * pair...2 * pair + 1 {
        let (bytes, isWhole) = try Files.read(
          descriptor, path, at: copy * stride, count: stride, lostPagesMax: .max)
        found.append(read(bytes, copy))
        if found[copy] == nil, !isWhole { unreadableCount += 1 }
      }
      if unreadableCount == 2 { throw Files.unreadable(path) }
    }
    return found
  }

  /// Opens the file, and makes all copies equal to the newest one when any is damaged.
  static func open(in folder: String, groups: Int) throws(ReplicationError) -> Superblock {
    let path = folder + "/" + name
    let descriptor = try Files.open(path, O_RDWR)
    do throws(ReplicationError) {
      // After a kill or a disk failure, the newest copies may be only in the page cache. They must
      // be on the disk before the other pair is overwritten.
      try Files.sync(descriptor, path)
      Files.evictPages(descriptor)
      let size = max(stride(groups), try Files.size(descriptor, path) / copies)
      let found = try readCopies(descriptor, path, stride: size)
      guard
        let newest = found.compactMap({ $0 }).max(by: { $0.content.sequence < $1.content.sequence })
      else {
        throw ReplicationError(
          .foreignFolder,
          "none of the \(copies) copies in \(path) can be read: the file is corrupt or from "
            + "another version. If other replicas have the data, start the node with an empty "
            + "folder")
      }
      for case let other? in found
      where other.content.sequence + 1 == newest.content.sequence
        && other.checksum != newest.content.parent
      {
        throw ReplicationError(
          .foreignFolder,
          "\(path) has a forked history: the folder was copied and both copies were used. If "
            + "other replicas have the data, start the node with an empty folder")
      }
      guard newest.content.groups.count - newest.content.added.count == groups else {
        throw ReplicationError(
          .foreignFolder,
          "\(path) was created with different shards or founding members: start the node with "
            + "its original shards and peers")
      }
      let superblock = Superblock(path, newest.content)
      (superblock.descriptor, superblock.stride) = (descriptor, size)
      for pair in 0..<2 {
        let twins = found[2 * pair...2 * pair + 1].map { $0?.content.sequence }
        let newer = twins.count { $0 == newest.content.sequence }
        if newer > 0 { superblock.newerPair = pair }
        if newer < 2 { superblock.isEven = false }
        superblock.repairedCopies += twins[0] != twins[1] ? 1 : twins[0] == nil ? 2 : 0
      }
      if superblock.repairedCopies > 0 { try superblock.storeNow() }
      return superblock
    } catch {
      Files.close(descriptor)
      throw error
    }
  }

  deinit { close() }

  func close() {
    if descriptor >= 0 { Files.close(descriptor) }
    descriptor = -1
  }

  // MARK: Bytes

  private func image(_ content: Content) -> [UInt8] {
    var rest = Reply()
    rest.append(littleEndian: content.sequence)
    rest.append(littleEndian: content.parent)
    rest.append(littleEndian: content.position.segment)
    rest.append(littleEndian: content.position.offset)
    rest.append(littleEndian: content.position.generation)
    let identity = Array(content.identity.text.utf8)
    rest.append(littleEndian: UInt32(content.groups.count))
    rest.append(littleEndian: UInt32(identity.count))
    for group in content.groups {
      rest.append(littleEndian: group.promised.round)
      rest.append(littleEndian: group.promised.node.rawValue)
      rest.append(littleEndian: UInt32(clamping: group.damagedSpan))
      rest.append(littleEndian: group.forgotten)
      rest.append(littleEndian: group.last)
      rest.append(littleEndian: group.commit)
    }
    rest.append(contentsOf: identity)
    for founders in content.added {
      rest.append(UInt8(founders.count))
      for founder in founders {
        rest.append(littleEndian: founder.id.rawValue)
        rest.append(littleEndian: founder.incarnation)
      }
    }
    let checksum = WireHeader.checksum(ofBody: rest.bytes.rawSpan, cluster: Superblock.magic)
    var image = Reply()
    image.append(littleEndian: Superblock.magic)
    image.append(littleEndian: checksum.low)
    image.append(littleEndian: checksum.high)
    image.append(littleEndian: UInt32(0))
    image.append(littleEndian: UInt32(rest.byteCount))
    image.append(contentsOf: rest.bytes)
    // Pad to whole pages, because the kernel cannot partly overwrite an unreadable page.
    let padding = LogEncoding.align(image.byteCount, Superblock.pageBytes) - image.byteCount
    return image.bytes + [UInt8](repeating: 0, count: padding)
  }

  /// Decodes a copy and its checksum; `nil` if it is damaged or in the wrong position.
  private static func read(
    _ bytes: [UInt8], _ copy: Int
  ) -> (content: Content, checksum: UInt64)? {
    var input = ByteReader(bytes.rawSpan)
    guard input.read(UInt64.self) == magic, let low = input.read(UInt64.self),
      let high = input.read(UInt64.self), input.read(UInt32.self) == UInt32(copy),
      let size = input.read(UInt32.self), let rest = input.read(byteCount: Int(size))
    else { return nil }
    let checksum = WireHeader.checksum(ofBody: rest.rawSpan, cluster: magic)
    guard checksum.low == low, checksum.high == high else { return nil }
    input = ByteReader(rest.rawSpan)
    guard let sequence = input.read(UInt64.self), let parent = input.read(UInt64.self),
      let segment = input.read(UInt32.self), let offset = input.read(UInt32.self),
      let generation = input.read(UInt64.self), let count = input.read(UInt32.self),
      let identityBytes = input.read(UInt32.self)
    else { return nil }
    var groups: [GroupMark] = []
    for _ in 0..<count {
      guard let round = input.read(UInt64.self), let node = input.read(UInt32.self),
        let span = input.read(UInt32.self), let forgotten = input.read(UInt64.self),
        let last = input.read(UInt64.self), let commit = input.read(UInt64.self), Slot(span) <= last
      else { return nil }
      groups.append(
        GroupMark(
          promised: Ballot(round: round, node: NodeID(rawValue: node)), forgotten: forgotten,
          last: last, commit: commit, firstHole: span > 0 ? last + 1 - Slot(span) : nil))
    }
    guard let text = input.read(byteCount: Int(identityBytes)),
      let identity = Identity(text: String(decoding: text, as: UTF8.self))
    else { return nil }
    var added: [[Member]] = []
    while let count = input.read(UInt8.self) {
      added.append([])
      for _ in 0..<count {
        guard let node = input.read(UInt32.self), let incarnation = input.read(UInt64.self) else {
          return nil
        }
        added[added.count - 1].append(Member(id: NodeID(rawValue: node), incarnation: incarnation))
      }
    }
    return (
      Content(
        sequence: sequence, parent: parent, identity: identity,
        position: LogPosition(segment: segment, offset: offset, generation: generation),
        groups: groups, added: added),
      low
    )
  }

  // MARK: Writing

  /// The bytes to write next, with a new sequence number if the content has changed.
  private func next() -> [UInt8] {
    if content != durable {
      let before = image(durable)
      content.sequence = durable.sequence + 1
      content.parent = before[8..<16].reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
    return image(content)
  }

  /// Writes all copies synchronously. It blocks the thread, so it is for opening and closing only.
  func storeNow() throws(ReplicationError) {
    precondition(!isBusy, "two writes of one superblock")
    for _ in 0..<2 {
      var image = next()
      try makeRoom(for: image.count)
      let pair = 1 - newerPair
      for copy in [2 * pair, 2 * pair + 1] {
        image[24] = UInt8(copy)
        try Files.write(image, to: descriptor, path, at: copy * stride)
      }
      try Files.sync(descriptor, path)
      wrote(content)
    }
  }

  private func wrote(_ content: Content) {
    isEven = content == durable
    durable = content
    newerPair = 1 - newerPair
  }

  /// Whether a write by `store` is in flight or queued. Callbacks run between two writes, and must not
  /// close the file then.
  var isBusy: Bool { writing != nil || !waiting.isEmpty }

  /// Writes the content through the reactor, and calls `done` when it is durable or has failed.
  func store(_ reactor: Reactor, _ done: @escaping (ReplicationError?) -> Void) {
    self.reactor = reactor
    waiting.append(done)
    if writing == nil { begin() }
  }

  private func begin() {
    called = waiting
    waiting = []
    var image = next()
    do { try makeRoom(for: image.count) } catch { return finish(error) }
    let first = 2 * (1 - newerPair)
    writing = Writing(content: content, byteCount: image.count)
    for copy in [first, first + 1] {
      image[24] = UInt8(copy)
      do {
        var buffer = try Buffer(minimumCapacity: image.count, owedBy: reactor.pool)
        buffer.append(image)
        reactor.write(
          [buffer.freeze()], to: descriptor, at: Int64(copy * stride), durable: false,
          completion: self, token: UInt64(copy))
      } catch {
        ended(ReplicationError(.ioFailed, "out of memory for the superblock: \(error)"))
      }
    }
  }

  /// A copy was written, or both are durable.
  func completed(_ token: UInt64, result: Int) {
    let isWhole = result == (token == Superblock.syncToken ? 0 : writing!.byteCount)
    ended(isWhole ? nil : Files.failure("write", path, result < 0 ? Int32(-result) : ENOSPC))
  }

  private func ended(_ error: ReplicationError?) {
    writing!.stepsLeft -= 1
    writing!.error = writing!.error ?? error
    if writing!.stepsLeft > 1 { return }
    if let error = writing!.error { return finish(error) }
    if writing!.stepsLeft == 1 {
      // A write with the durable flag would cover only its own bytes.
      reactor.sync(descriptor, completion: self, token: Superblock.syncToken)
    } else {
      wrote(writing!.content)
      finish(nil)
    }
  }

  private func finish(_ error: ReplicationError?) {
    writing = nil
    var done = called
    called = []
    if error != nil {
      // A failed disk is not retried, so callers waiting for the next write get this error.
      done += waiting
      waiting = []
    }
    for call in done { call(error) }
    if !waiting.isEmpty, writing == nil, error == nil { begin() }
  }
}
