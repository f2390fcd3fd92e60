internal import CycladesStateMachine

/// Streams as Redis 7.0 writes them. `ValueDecoder+Streams.swift` has the layout.
extension DumpWriter {
  mutating func append(stream: borrowing Collection) {
    var nodes: [PackedNode] = []
    var last: StreamNode?
    let entries = stream.entries()
    stream.forEach(entries) { name, encoded in
      var words: [[UInt8]] = []
      StreamFields.forEach(encoded) { words.append($0.array) }
      let id = name.streamID(at: 1)
      if words.contains(where: Listpack.isAmbiguous) { require(format: 11) }
      if last?.append(id, encoded) != true {
        last = StreamNode(id, encoded)
        nodes.append(PackedNode(id, words))
      }
      nodes[nodes.count - 1].append(id, words)
      return true
    }
    append(length: nodes.count)
    for node in nodes {
      append(length: 16)
      bytes.append(node.first)
      let listpack = node.listpack
      append(string: listpack.rawSpan)
    }
    let state = stream.stream
    append(length: entries.count)
    for id in [state.last, stream.firstID, state.deleted] { append(id) }
    append(number: UInt64(state.added))
    let groups = stream.groups
    append(length: groups.count)
    for (name, group) in groups { append(group, named: name, of: stream) }
  }

  private mutating func append(
    _ group: StreamGroup, named name: [UInt8], of stream: borrowing Collection
  ) {
    append(string: name.rawSpan)
    append(group.last)
    append(number: UInt64(bitPattern: group.read ?? -1))
    let pending = stream.ranks(of: StreamKey.pending(name))
    append(length: pending.count)
    for rank in pending {
      let delivery = StreamDelivery(stream.value(rank))
      bytes.append(stream.id(at: rank))
      append(littleEndian: delivery.time)
      append(number: UInt64(bitPattern: delivery.count))
    }
    var consumers: [(name: [UInt8], seen: Int64)] = []
    stream.forEachConsumer(of: name) { consumer, times, _ in
      consumers.append((consumer, times.seen))
    }
    append(length: consumers.count)
    for consumer in consumers {
      append(string: consumer.name.rawSpan)
      append(littleEndian: consumer.seen)
      let owned = stream.ranks(of: StreamKey.owned(name, consumer.name))
      append(length: owned.count)
      for rank in owned { bytes.append(stream.id(at: rank)) }
    }
  }

  private mutating func append(_ id: StreamID) {
    append(number: id.milliseconds)
    append(number: id.sequence)
  }
}

/// Consecutive entries of a stream in one listpack.
private struct PackedNode {
  let first: StreamID
  /// The fields of the first entry. Entries that have the same ones store only their values.
  private let fields: [[UInt8]]
  private var entries = Listpack()
  private var count = 0

  init(_ id: StreamID, _ words: [[UInt8]]) { (first, fields) = (id, Self.fields(of: words)) }

  private static func fields(of words: [[UInt8]]) -> [[UInt8]] {
    stride(from: 0, to: words.count, by: 2).map { words[$0] }
  }

  mutating func append(_ id: StreamID, _ words: [[UInt8]]) {
    let (start, hasSameFields) = (entries.count, Self.fields(of: words) == fields)
    entries.append(hasSameFields ? 2 : 0)
    entries.append(Int(truncatingIfNeeded: id.milliseconds &- first.milliseconds))
    entries.append(Int(truncatingIfNeeded: id.sequence &- first.sequence))
    if !hasSameFields { entries.append(words.count / 2) }
    for index in words.indices where !hasSameFields || index % 2 == 1 {
      entries.append(words[index])
    }
    entries.append(entries.count - start)
    count += 1
  }

  var listpack: [UInt8] {
    var head = Listpack()
    for number in [count, 0, fields.count] { head.append(number) }
    for field in fields { head.append(field) }
    head.append(0)
    var whole = DumpWriter()
    whole.append(littleEndian: UInt32(7 + head.bytes.count + entries.bytes.count))
    whole.append(littleEndian: UInt16(clamping: head.count + entries.count))
    return whole.bytes + head.bytes + entries.bytes + [0xff]
  }
}

/// The elements of a listpack; see ``PackedList``.
private struct Listpack {
  private var writer = DumpWriter()
  private(set) var count = 0

  var bytes: [UInt8] { writer.bytes }

  mutating func append(_ number: Int) {
    let start = bytes.count
    if let small = Int8(exactly: number), small >= 0 {
      writer.append(littleEndian: small)
    } else if let short = Int16(exactly: number) {
      writer.bytes.append(0xf1)
      writer.append(littleEndian: short)
    } else {
      writer.bytes.append(0xf4)
      writer.append(littleEndian: Int64(number))
    }
    endElement(from: start)
  }

  mutating func append(_ string: [UInt8]) {
    let start = bytes.count
    switch string.count {
    case ..<0x40: writer.bytes.append(0x80 | UInt8(string.count))
    case ..<0x1000: writer.bytes.append(bigEndian: UInt64(0xe000 | string.count), byteCount: 2)
    default:
      writer.bytes.append(0xf0)
      writer.append(littleEndian: UInt32(string.count))
    }
    writer.bytes += string
    endElement(from: start)
  }

  /// Whether Redis 7.0 expects one more byte of back length after a string than current servers
  /// do. It would misread the listpack, so the RDB version must be one that it refuses.
  static func isAmbiguous(_ string: [UInt8]) -> Bool {
    [1 << 14, 1 << 21, 1 << 28].contains(string.count + 6)
  }

  /// Appends the back length.
  private mutating func endElement(from start: Int) {
    let size = bytes.count - start
    let following = [1 << 7, 1 << 14, 1 << 21, 1 << 28].count { size >= $0 }
    for index in (0...following).reversed() {
      writer.bytes.append(UInt8(size >> (7 * index) & 0x7f) | (index == following ? 0 : 0x80))
    }
    count += 1
  }
}
