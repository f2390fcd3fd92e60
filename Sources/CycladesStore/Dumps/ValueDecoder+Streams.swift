/// Streams in a dump.
///
/// ```
/// nodes   length | { string of 16 bytes: the first ID | string: packed list of the entries } ...
/// state   length | last ID | since 7.0: first ID, last one deleted, entries ever added
/// groups  length | { string name | last ID | since 7.0: entries read
///                    | length | { ID of 16 bytes | u64 time | times delivered } ...
///                    | length | { string consumer | u64 seen | since 7.2: u64 active
///                                 | length | { ID of 16 bytes } ... } ...
///                    | since 8.8: length | { ID of 16 bytes without a consumer } ... } ...
/// since 8.6, for idempotent XADD:
///         retention | capacity
///         | length | { string producer | length | { string name | ID } ... } ...
///         | IDs added | duplicates
/// ```
///
/// An ID is two numbers in length encoding, except where it is marked as 16 bytes: then it is
/// big-endian.
extension ValueDecoder {
  private struct ID: Hashable, Comparable {
    var milliseconds: UInt64
    var sequence: UInt64

    var string: String { "\(milliseconds)-\(sequence)" }

    static func < (one: ID, other: ID) -> Bool {
      (one.milliseconds, one.sequence) < (other.milliseconds, other.sequence)
    }
  }

  /// The entries of a stream that were read so far, without the deleted ones.
  private struct EntryTally {
    var count = 0
    var first: ID?
    var last: ID?
  }

  private mutating func id() throws -> ID {
    ID(milliseconds: try reader.number(), sequence: try reader.number())
  }

  private static func fullID(_ reader: inout DumpReader) throws -> ID {
    ID(
      milliseconds: try reader.bigEndian(bytes: 8), sequence: try reader.bigEndian(bytes: 8))
  }

  mutating func stream(_ name: [UInt8], form: UInt8) throws -> [[[UInt8]]] {
    var commands = StreamCommands(name, version: version)
    var entries = EntryTally()
    for _ in 0..<(try reader.length()) {
      let nodeKey = try reader.string()
      try reader.verify(nodeKey.count == 16, "the ID of a stream node has \(nodeKey.count) bytes")
      var head = DumpReader(nodeKey)
      let (first, elements) = (try Self.fullID(&head), try packed(PackedList.listpack))
      try count(elements: elements.count)
      try node(of: elements, base: first, into: &commands, &entries)
    }
    let length = try reader.number()
    try reader.verify(
      length == entries.count, "a stream has \(entries.count) entries, but its length is \(length)")
    let last = try id()
    var (deleted, added) = (ID(milliseconds: 0, sequence: 0), length)
    if form >= 19 {
      _ = try id()
      (deleted, added) = (try id(), try reader.number())
    }
    commands.remember(
      last: last.string, added: Int64(clamping: added), deleted: deleted.string)
    for _ in 0..<(try reader.length()) {
      try group(form, into: &commands) { position in
        // Redis' estimate, which assumes that no entry was ever removed.
        guard let oldest = entries.first, position >= oldest else { return 0 }
        return position == oldest ? 1 : position == last ? Int64(clamping: length) : nil
      }
    }
    if form >= 26 { try skipDuplicates() }
    return commands.all
  }

  private mutating func skipDuplicates() throws {
    _ = (try reader.number(), try reader.number())
    for _ in 0..<(try reader.length()) {
      leftOut.insert("the idempotency IDs of streams (XADD IDMP)")
      _ = try reader.string()
      for _ in 0..<(try reader.length()) { _ = (try reader.string(), try id()) }
    }
    _ = (try reader.number(), try reader.number())
  }

  /// Reads the entries of a node. It starts with the numbers of live and of deleted entries,
  /// followed by the field names that most entries share.
  private mutating func node(
    of elements: [[UInt8]], base first: ID, into commands: inout StreamCommands,
    _ entries: inout EntryTally
  ) throws {
    var index = 0
    func next() throws -> [UInt8] {
      guard index < elements.count else { throw reader.damage("a stream entry is truncated") }
      index += 1
      return elements[index - 1]
    }
    func number() throws -> Int64 {
      guard let number = Int64(String(decoding: try next(), as: UTF8.self)) else {
        throw reader.damage("a stream node has a string where a number is expected")
      }
      return number
    }
    func strings(_ count: Int64) throws -> [[UInt8]] {
      guard count >= 0, count <= elements.count else {
        throw reader.damage("an entry of a stream has \(count) fields")
      }
      return try (0..<count).map { _ in try next() }
    }
    let announced = (live: try number(), deleted: try number())
    var (live, deleted) = (0, 0)
    let usualFields = try strings(try number())
    let usualBytes = usualFields.reduce(0) { $0 + $1.count }
    let terminator = try next()
    try reader.verify(terminator == DumpReader.digits(0), "a stream node has a malformed header")
    while index < elements.count {
      let start = index
      let flags = try number()
      let id = ID(
        milliseconds: first.milliseconds &+ UInt64(bitPattern: try number()),
        sequence: first.sequence &+ UInt64(bitPattern: try number()))
      var pairs: [[UInt8]] = []
      if flags & 2 != 0 {
        try count(bytes: usualBytes)
        for field in usualFields { pairs += [field, try next()] }
      } else {
        let count = try number()
        pairs = try strings(count) + strings(count)
      }
      let (size, announcedSize) = (index - start, try next())
      try reader.verify(
        announcedSize == DumpReader.digits(size),
        "stream entry \(id.string) has a wrong element count")
      if flags & 1 != 0 {
        deleted += 1
        continue
      }
      try reader.verify(
        entries.last.map { $0 < id } ?? true, "stream entry \(id.string) is out of order")
      commands.add(id.string, pairs)
      live += 1
      (entries.first, entries.last) = (entries.first ?? id, id)
    }
    try reader.verify(
      announced.live == live && announced.deleted == deleted,
      "a stream node has \(live) entries and \(deleted) deleted ones, but its header says "
        + "\(announced.live) and \(announced.deleted)")
    entries.count += live
  }

  /// - Parameter estimate: how many entries were read up to an ID, where the dump does not say.
  private mutating func group(
    _ form: UInt8, into commands: inout StreamCommands, estimate: (ID) -> Int64?
  ) throws {
    let name = try reader.string()
    let last = try id()
    let read = form >= 19 ? Int64(bitPattern: try reader.number()) : estimate(last)
    commands.addGroup(name, last: last.string, read: read)
    var deliveries: [ID: (time: Int64, count: Int64)] = [:]
    for _ in 0..<(try reader.length()) {
      let id = try Self.fullID(&reader)
      try reader.verify(deliveries[id] == nil, "stream entry \(id.string) is pending twice")
      deliveries[id] = (try reader.littleEndian(), Int64(clamping: try reader.number()))
    }
    var (unowned, consumers) = (Set(deliveries.keys), Set<[UInt8]>())
    for _ in 0..<(try reader.length()) {
      let consumer = try reader.string()
      try reader.verify(consumers.insert(consumer).inserted, "a group has a consumer twice")
      _ = try reader.bytes(form >= 21 ? 16 : 8)
      commands.addConsumer(consumer, to: name)
      for _ in 0..<(try reader.length()) {
        let id = try Self.fullID(&reader)
        guard let delivery = deliveries[id] else {
          throw reader.damage("a consumer has an entry that is not pending in its group")
        }
        try reader.verify(unowned.remove(id) != nil, "stream entry \(id.string) has two consumers")
        commands.addDelivery(
          id.string, to: consumer, of: name, time: delivery.time, count: delivery.count)
      }
    }
    if form >= 27, case let released = try reader.length(), released > 0 {
      try markUnsupported("has pending entries that were released with XNACK")
      for _ in 0..<released { unowned.remove(try Self.fullID(&reader)) }
    }
    try reader.verify(unowned.isEmpty, "a pending stream entry has no consumer")
  }
}
