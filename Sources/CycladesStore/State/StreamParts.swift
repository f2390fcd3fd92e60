internal import CycladesStateMachine

/// The keys of a stream's parts. All are in one tree in byte order, so each section is contiguous,
/// and within it the items of each group and consumer:
///
/// ```
/// 0                                         the stream as a whole: always there, and first
/// 1 id                                      an entry
/// 2 group                                   a group of consumers
/// 3 u32 size, group | consumer              a consumer
/// 4 u32 size, group | id                    an entry that was delivered and not acknowledged
/// 5 u32 size, group | u32 size, consumer | id    ... and to whom
/// 6 id                                      a ``StreamNode``, by its first entry
/// ```
///
/// Numbers are big-endian. Trees count their items, so no section needs a counter.
enum StreamKey {
  static let whole: [UInt8] = [0]
  static let entries = [entrySection]
  static let groups: [UInt8] = [2]
  static let allConsumers: [UInt8] = [3]
  static let nodes = [nodeSection]
  static let entrySection: UInt8 = 1
  static let nodeSection: UInt8 = 6

  static func node(_ first: StreamID) -> [UInt8] { join(nodes, first) }

  static func entry(_ id: StreamID) -> [UInt8] { join(entries, id) }

  static func group(_ name: [UInt8]) -> [UInt8] { groups + name }

  static func consumers(_ group: [UInt8]) -> [UInt8] { section(3, group) }

  static func consumer(_ group: [UInt8], _ name: [UInt8]) -> [UInt8] { consumers(group) + name }

  static func pending(_ group: [UInt8]) -> [UInt8] { section(4, group) }

  static func pending(_ group: [UInt8], _ id: StreamID) -> [UInt8] { join(pending(group), id) }

  static func owned(_ group: [UInt8], _ consumer: [UInt8]) -> [UInt8] {
    var key = section(5, group)
    key.append(bigEndian: UInt64(consumer.count), byteCount: 4)
    return key + consumer
  }

  static func owned(_ group: [UInt8], _ consumer: [UInt8], _ id: StreamID) -> [UInt8] {
    join(owned(group, consumer), id)
  }

  /// The prefixes of a group's consumers and pending entries, the last section first.
  static func sections(of group: [UInt8]) -> [[UInt8]] { [5, 4, 3].map { section($0, group) } }

  private static func section(_ number: UInt8, _ group: [UInt8]) -> [UInt8] {
    var key = [number]
    key.append(bigEndian: UInt64(group.count), byteCount: 4)
    return key + group
  }

  private static func join(_ section: [UInt8], _ id: StreamID) -> [UInt8] {
    var key = [UInt8](capacity: section.count + 16)
    key += section
    key.append(id)
    return key
  }
}

/// A stream's metadata.
struct StreamState {
  /// The last ID that was generated.
  var last = StreamID.zero
  /// The greatest ID that XDEL removed.
  var deleted = StreamID.zero
  /// How many entries were ever added.
  var added: Int64 = 0

  init() {}

  init(_ bytes: RawSpan) {
    guard bytes.byteCount == 40 else { return }
    (last, deleted) = (bytes.streamID(at: 0), bytes.streamID(at: 16))
    added = Int64(bitPattern: bytes.bigEndian(at: 32))
  }

}

/// The position of a consumer group.
struct StreamGroup {
  /// The last entry that was delivered.
  var last: StreamID
  /// The number of entries ever added up to that one; `nil` if unknown.
  var read: Int64?

  init(last: StreamID, read: Int64?) { (self.last, self.read) = (last, read) }

  init(_ bytes: RawSpan) {
    guard bytes.byteCount == 24 else {
      self.init(last: .zero, read: nil)
      return
    }
    let read = Int64(bitPattern: bytes.bigEndian(at: 16))
    self.init(last: bytes.streamID(at: 0), read: read < 0 ? nil : read)
  }

  var bytes: [UInt8] {
    var bytes: [UInt8] = []
    bytes.append(last)
    bytes.append(bigEndian: UInt64(bitPattern: read ?? -1))
    return bytes
  }
}

/// When a consumer last tried to get entries, and when it last got some, in milliseconds of log time.
struct StreamConsumer {
  var seen: Int64
  /// -1 for never; `nil` if it is not recorded, as before cluster version 3.
  var active: Int64?

  init(seen: Int64, active: Int64?) { (self.seen, self.active) = (seen, active) }

  init(_ bytes: RawSpan) {
    seen = bytes.byteCount >= 8 ? Int64(bitPattern: bytes.bigEndian(at: 0)) : 0
    active = bytes.byteCount >= 16 ? Int64(bitPattern: bytes.bigEndian(at: 8)) : nil
  }

  var activeOrSeen: Int64 { active ?? seen }

  var bytes: [UInt8] {
    var bytes: [UInt8] = []
    bytes.append(bigEndian: UInt64(bitPattern: seen))
    if let active { bytes.append(bigEndian: UInt64(bitPattern: active)) }
    return bytes
  }
}

/// A pending entry: delivered to a consumer, and not yet acknowledged.
struct StreamDelivery {
  var consumer: [UInt8]
  /// When it was delivered last, in milliseconds of log time, and how often.
  var time: Int64
  var count: Int64

  init(to consumer: [UInt8], time: Int64, count: Int64 = 1) {
    (self.consumer, self.time, self.count) = (consumer, time, count)
  }

  init(_ bytes: RawSpan) {
    guard bytes.byteCount >= 16 else {
      self.init(to: [], time: 0)
      return
    }
    self.init(
      to: bytes.extracting(16..<bytes.byteCount).array,
      time: Int64(bitPattern: bytes.bigEndian(at: 0)),
      count: Int64(bitPattern: bytes.bigEndian(at: 8)))
  }

  var bytes: [UInt8] {
    var bytes: [UInt8] = []
    bytes.append(bigEndian: UInt64(bitPattern: time))
    bytes.append(bigEndian: UInt64(bitPattern: count))
    return bytes + consumer
  }
}

/// The parts of a stream, by rank in its tree.
extension Collection {
  var stream: StreamState { count > 0 ? StreamState(value(0)) : StreamState() }

  /// The ranks of the parts whose keys have a prefix.
  func ranks(of prefix: [UInt8]) -> Range<Int> {
    // The first key after all of them.
    var end = prefix
    while let byte = end.popLast() {
      if byte < .max {
        end.append(byte + 1)
        break
      }
    }
    return find(prefix.rawSpan).rank..<find(end.rawSpan).rank
  }

  /// The ranks of all groups, and of the consumers that follow them.
  var groupsAndConsumers: Range<Int> {
    ranks(of: StreamKey.groups).lowerBound..<ranks(of: StreamKey.allConsumers).upperBound
  }

  /// The ranks of the entries in an inclusive range of IDs.
  func entries(from start: StreamID = .zero, through end: StreamID = .max) -> Range<Int> {
    let first = find(StreamKey.entry(start).rawSpan).rank
    let (last, isThere) = find(StreamKey.entry(end).rawSpan)
    return first..<Swift.max(first, last + (isThere ? 1 : 0))
  }

  /// The ID at the end of a part's key.
  func id(at rank: Int) -> StreamID {
    let key = member(rank)
    return key.streamID(at: key.byteCount - 16)
  }

  /// The ID of the first entry; zero if there is none.
  var firstID: StreamID {
    let entries = entries()
    return entries.isEmpty ? .zero : id(at: entries.lowerBound)
  }

  func group(_ name: [UInt8]) -> StreamGroup? {
    let (rank, isThere) = find(StreamKey.group(name).rawSpan)
    return isThere ? StreamGroup(value(rank)) : nil
  }

  func consumer(_ group: [UInt8], _ name: [UInt8]) -> StreamConsumer? {
    let (rank, isThere) = find(StreamKey.consumer(group, name).rawSpan)
    return isThere ? StreamConsumer(value(rank)) : nil
  }

  func delivery(_ group: [UInt8], _ id: StreamID) -> StreamDelivery? {
    let (rank, isThere) = find(StreamKey.pending(group, id).rawSpan)
    return isThere ? StreamDelivery(value(rank)) : nil
  }

  /// The groups of a stream, sorted by name.
  var groups: [(name: [UInt8], group: StreamGroup)] {
    var groups: [(name: [UInt8], group: StreamGroup)] = []
    forEach(ranks(of: StreamKey.groups)) { key, value in
      groups.append((key.extracting(1..<key.byteCount).array, StreamGroup(value)))
      return true
    }
    return groups
  }

  /// Visits the consumers of a group, each with its number of pending entries.
  func forEachConsumer(
    of group: [UInt8],
    _ visit: (_ name: [UInt8], _ consumer: StreamConsumer, _ pending: Int) -> Void
  ) {
    let prefix = StreamKey.consumers(group)
    forEach(ranks(of: prefix)) { key, value in
      let name = key.extracting(prefix.count..<key.byteCount).array
      visit(name, StreamConsumer(value), ranks(of: StreamKey.owned(group, name)).count)
      return true
    }
  }
}

extension Shard {
  /// Updates a consumer's seen time, and its active time if it got entries. Creates the consumer if
  /// needed.
  ///
  /// - Parameter change: the rest of the same edit. WATCH counts edits, so their number is
  ///   replicated state.
  mutating func touchConsumer(
    _ name: [UInt8], _ group: [UInt8], _ key: RawSpan, at time: Int64, isActive: Bool = false,
    change: (borrowing CollectionEdit) -> Void = { _ in }
  ) {
    let old = withStream(at: key) { $0.consumer(group, name) }
    if old == nil { notify(.stream, "xgroup-createconsumer", key) }
    let active = isActive ? time : old?.activeOrSeen ?? -1
    let new = StreamConsumer(seen: time, active: clusterVersion.has(.redis74Streams) ? active : nil)
    _ = table.edit(key, .stream, creates: false) {
      $0.put(StreamKey.consumer(group, name), new.bytes)
      change($0)
    }
  }

  /// Whether a group's and a consumer's names may be this long together; replies with an error if
  /// not.
  ///
  /// Both are stored twice with each pending entry.
  func admits(nameLength: Int, _ reply: inout Reply) -> Bool {
    if nameLength <= 1 << 10 { return true }
    reply.append(.streamNamesTooLong, clusterVersion)
    return false
  }

  /// The number of pending entries that memory allows. A few are always allowed, because consuming
  /// entries is how clients free memory.
  func deliveriesMax(to consumer: [UInt8], of group: [UInt8]) -> Int {
    max(room, Self.smallBytes) / (2 * (group.count + consumer.count) + 64)
  }

  /// Calls `body` with the stream of a key, which must hold one or be missing; `nil` if it is
  /// missing.
  ///
  /// The table cannot change during the call, so a command reads first and edits afterwards.
  func withStream<R>(at key: RawSpan, _ body: (borrowing Collection) -> R?) -> R? {
    guard let entry = table.find(key) else { return nil }
    return body(Collection(entry))
  }

  /// Appends an existing entry, or only its ID.
  func appendEntry(_ id: StreamID, of key: RawSpan, isJustID: Bool, _ reply: inout Reply) {
    if isJustID { return reply.append(id) }
    guard let entry = table.find(key) else { return }
    let stream = Collection(entry)
    reply.appendEntry(id, stream.value(stream.find(StreamKey.entry(id).rawSpan).rank))
  }
}

extension CollectionEdit {
  func put(_ key: [UInt8], _ value: [UInt8]) { _ = put(key.rawSpan, value.rawSpan) }

  /// Records the delivery of an entry, replacing an earlier one.
  func deliver(
    _ id: StreamID, _ group: [UInt8], _ delivery: StreamDelivery, insteadOf old: StreamDelivery?
  ) {
    if let old, old.consumer != delivery.consumer {
      _ = remove(StreamKey.owned(group, old.consumer, id).rawSpan)
    }
    put(StreamKey.pending(group, id), delivery.bytes)
    put(StreamKey.owned(group, delivery.consumer, id), [])
  }

  /// Removes an entry from the pending lists.
  func removePending(_ id: StreamID, _ group: [UInt8], _ delivery: StreamDelivery) {
    _ = remove(StreamKey.pending(group, id).rawSpan)
    _ = remove(StreamKey.owned(group, delivery.consumer, id).rawSpan)
  }
}

/// The encoding of an entry's fields and values: their number, then each with its length first.
/// Numbers take four bytes.
enum StreamFields {

  static func forEach(_ bytes: RawSpan, _ visit: (RawSpan) -> Void) {
    var offset = 4
    while offset + 4 <= bytes.byteCount {
      let size = Int(bytes.bigEndian(at: offset, byteCount: 4))
      guard size <= bytes.byteCount - offset - 4 else { return }
      visit(bytes.extracting(offset + 4..<offset + 4 + size))
      offset += 4 + size
    }
  }

  static func count(_ bytes: RawSpan) -> Int {
    bytes.byteCount < 4 ? 0 : Int(bytes.bigEndian(at: 0, byteCount: 4))
  }
}

extension Reply {
  /// Appends an entry: its ID, then its fields and values.
  mutating func appendEntry(_ id: StreamID, _ fields: RawSpan) {
    appendArray(2)
    append(id)
    appendArray(StreamFields.count(fields))
    StreamFields.forEach(fields) { appendBulk($0) }
  }

  /// Appends the entries at a range of ranks, optionally reversed.
  mutating func appendEntries(
    _ stream: borrowing Collection, _ ranks: Range<Int>, isReversed: Bool = false
  ) {
    appendArray(ranks.count)
    if isReversed {
      for rank in ranks.reversed() where !isOverfull {
        appendEntry(stream.id(at: rank), stream.value(rank))
      }
    } else {
      stream.forEach(ranks) { key, fields in
        appendEntry(key.streamID(at: 1), fields)
        return !isOverfull
      }
    }
  }
}
