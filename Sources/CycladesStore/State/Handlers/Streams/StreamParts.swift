internal import CycladesReplication

/// The keys under which a stream has its parts. All are in one tree, sorted by their bytes; so each section
/// lies together, and what belongs to a group or a consumer in it:
///
/// ```
/// 0                                         the stream as a whole: always there, and first
/// 1 id                                      an entry
/// 2 group                                   a group of consumers
/// 3 u32 size, group | consumer              a consumer
/// 4 u32 size, group | id                    an entry that was delivered and not acknowledged
/// 5 u32 size, group | u32 size, consumer | id    ... and to whom
/// ```
///
/// Numbers begin with their highest byte. Trees count their items, so no section needs a counter.
enum StreamKey {
  static let whole: [UInt8] = [0]
  static let entries: [UInt8] = [1]
  static let groups: [UInt8] = [2]
  static let allConsumers: [UInt8] = [3]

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

  /// All that belongs to a group but itself, the last section first.
  static func sections(of group: [UInt8]) -> [[UInt8]] { [5, 4, 3].map { section($0, group) } }

  private static func section(_ number: UInt8, _ group: [UInt8]) -> [UInt8] {
    var key = [number]
    key.append(bigEndian: UInt64(group.count), byteCount: 4)
    return key + group
  }

  private static func join(_ section: [UInt8], _ id: StreamID) -> [UInt8] {
    var key = section
    key.append(id)
    return key
  }
}

/// What a stream remembers beside its entries.
struct StreamState {
  /// The last name that was given.
  var last = StreamID.zero
  /// The last entry that XDEL removed.
  var deleted = StreamID.zero
  /// How many entries were ever added.
  var added: Int64 = 0

  init() {}

  init(_ bytes: RawSpan) {
    guard bytes.byteCount == 40 else { return }
    (last, deleted) = (bytes.streamID(at: 0), bytes.streamID(at: 16))
    added = Int64(bitPattern: bytes.bigEndian(at: 32))
  }

  var bytes: [UInt8] {
    var bytes: [UInt8] = []
    bytes.append(last)
    bytes.append(deleted)
    bytes.append(bigEndian: UInt64(bitPattern: added))
    return bytes
  }
}

/// How far a group of consumers is.
struct StreamGroup {
  /// The last entry that was delivered.
  var last: StreamID
  /// How many of all entries ever added that was; `nil` when it cannot be told.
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

/// An entry that was delivered to a consumer and not acknowledged.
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

  /// Where the parts are whose keys begin in a way.
  func ranks(of prefix: [UInt8]) -> Range<Int> {
    // The first key behind all of them.
    var end = prefix
    while let byte = end.popLast() {
      if byte < .max {
        end.append(byte + 1)
        break
      }
    }
    return find(prefix.rawSpan).rank..<find(end.rawSpan).rank
  }

  /// Where all groups are, and behind them the consumers of each.
  var groupsAndConsumers: Range<Int> {
    ranks(of: StreamKey.groups).lowerBound..<ranks(of: StreamKey.allConsumers).upperBound
  }

  /// Where entries are from one name to another, both included.
  func entries(from start: StreamID = .zero, through end: StreamID = .max) -> Range<Int> {
    let first = find(StreamKey.entry(start).rawSpan).rank
    let (last, isThere) = find(StreamKey.entry(end).rawSpan)
    return first..<Swift.max(first, last + (isThere ? 1 : 0))
  }

  /// The name at the end of a key.
  func id(at rank: Int) -> StreamID {
    let key = member(rank)
    return key.streamID(at: key.byteCount - 16)
  }

  /// The name of the first entry; zero when there is none.
  var firstID: StreamID {
    let entries = entries()
    return entries.isEmpty ? .zero : id(at: entries.lowerBound)
  }

  func group(_ name: [UInt8]) -> StreamGroup? {
    let (rank, isThere) = find(StreamKey.group(name).rawSpan)
    return isThere ? StreamGroup(value(rank)) : nil
  }

  func delivery(_ group: [UInt8], _ id: StreamID) -> StreamDelivery? {
    let (rank, isThere) = find(StreamKey.pending(group, id).rawSpan)
    return isThere ? StreamDelivery(value(rank)) : nil
  }
}

extension Shard {
  /// Notes that a consumer is about to be made, unless it is there.
  func noteConsumer(_ consumer: [UInt8], _ group: [UInt8], _ key: RawSpan) {
    guard table.events != nil, !contains(StreamKey.consumer(group, consumer).rawSpan, in: key)
    else { return }
    note(.stream, "xgroup-createconsumer", key)
  }

  /// Whether the names of a group and a consumer may have that many bytes together; answers when they may not.
  ///
  /// Both are kept twice with each entry that was delivered.
  func admits(nameLength: Int, _ reply: inout Reply) -> Bool {
    if nameLength <= 1 << 10 { return true }
    reply.appendError("ERR the names of a group and a consumer may have 1 KiB together")
    return false
  }

  /// How many entries there is memory to deliver. For a few there always is: who takes them in makes room.
  func deliveriesMax(to consumer: [UInt8], of group: [UInt8]) -> Int {
    max(room, Self.smallBytes) / (2 * (group.count + consumer.count) + 64)
  }

  /// What `body` finds in the stream of a key, which must hold one or nothing; `nil` when there is none.
  ///
  /// Nothing can be changed while somebody looks: what a command is to change it finds out first.
  func look<R>(at key: RawSpan, _ body: (borrowing Collection) -> R?) -> R? {
    guard let entry = table.find(key) else { return nil }
    return body(Collection(entry))
  }

  /// Appends an entry that is there, or its name alone.
  func appendEntry(_ id: StreamID, of key: RawSpan, isBrief: Bool, _ reply: inout Reply) {
    if isBrief { return reply.append(id) }
    guard let entry = table.find(key) else { return }
    let stream = Collection(entry)
    reply.appendEntry(id, stream.value(stream.find(StreamKey.entry(id).rawSpan).rank))
  }
}

extension CollectionEdit {
  func put(_ key: [UInt8], _ value: [UInt8]) { _ = put(key.rawSpan, value.rawSpan) }

  /// Notes to whom an entry was delivered, in place of an earlier delivery.
  func deliver(
    _ id: StreamID, _ group: [UInt8], _ delivery: StreamDelivery, insteadOf old: StreamDelivery?
  ) {
    if let old, old.consumer != delivery.consumer {
      _ = remove(StreamKey.owned(group, old.consumer, id).rawSpan)
    }
    put(StreamKey.pending(group, id), delivery.bytes)
    put(StreamKey.owned(group, delivery.consumer, id), [])
  }

  /// Forgets that an entry was delivered.
  func settle(_ id: StreamID, _ group: [UInt8], _ delivery: StreamDelivery) {
    _ = remove(StreamKey.pending(group, id).rawSpan)
    _ = remove(StreamKey.owned(group, delivery.consumer, id).rawSpan)
  }

  /// Notes that a consumer was there; so it is made.
  func see(_ consumer: [UInt8], _ group: [UInt8], at time: Int64) {
    var seen: [UInt8] = []
    seen.append(bigEndian: UInt64(bitPattern: time))
    put(StreamKey.consumer(group, consumer), seen)
  }
}

/// What an entry holds: how many words, then each behind its size, in four bytes.
enum StreamFields {
  static func encode(_ call: borrowing Invocation, from first: Int) -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.append(bigEndian: UInt64(call.count - first), byteCount: 4)
    for index in first..<call.count {
      bytes.append(bigEndian: UInt64(call[index].byteCount), byteCount: 4)
      bytes += call[index].array
    }
    return bytes
  }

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
  /// Appends an entry: its name, and its fields and their values in turn.
  mutating func appendEntry(_ id: StreamID, _ fields: RawSpan) {
    appendArray(2)
    append(id)
    appendArray(StreamFields.count(fields))
    StreamFields.forEach(fields) { appendBulk($0) }
  }

  /// Appends the entries at some ranks, or the other way round.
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
