internal import CycladesStateMachine

/// A run of entries that Redis would keep in one listpack. Entries are stored one by one here, so a
/// node only records where approximate trimming (`~`) may cut. As in Redis, deleted entries keep
/// their room in it until all of its entries are gone.
///
/// XADD records nodes from cluster version 3. Those of older entries are derived when needed.
struct StreamNode {
  let first: StreamID
  /// The last entry that was added, even if it is deleted.
  private(set) var last: StreamID
  private var count = 0
  private var byteCount: Int
  /// A hash of the first entry's field names. Entries with the same names store only their values.
  private let names: UInt64

  /// Redis' defaults of `stream-node-max-entries` and `stream-node-max-bytes`.
  static let entriesMax = 100
  private static let bytesMax = 4096
  static let storedBytes = 29

  /// Makes a node of one entry, whose fields are encoded as ``StreamFields``.
  init(_ id: StreamID, _ fields: RawSpan) {
    let sizes = EntrySizes(fields)
    (first, last, names) = (id, id, sizes.names)
    // The listpack's frame, two counters, the field names with their number, and a terminator.
    byteCount = 7 + 4 + listpackSize(of: sizes.fieldCount) + sizes.nameBytes + 2
    add(id, sizes)
  }

  fileprivate init(first: StreamID, stored bytes: RawSpan) {
    self.first = first
    guard bytes.byteCount == Self.storedBytes else {
      (last, count, byteCount, names) = (first, Self.entriesMax, 0, 0)
      return
    }
    (last, names) = (bytes.streamID(at: 0), bytes.bigEndian(at: 16))
    (count, byteCount) = (Int(bytes.byte(24)), Int(bytes.bigEndian(at: 25, byteCount: 4)))
  }

  /// Its first `storedBytes` are the encoding: the last ID, the names, a u8 count and a u32 size.
  var words: ((UInt64, UInt64), UInt64, UInt64) {
    (
      last.bigEndian, names.bigEndian,
      (UInt64(count) << 56 | UInt64(UInt32(truncatingIfNeeded: byteCount)) << 24).bigEndian
    )
  }

  /// Adds an entry; returns false if the node has no room for it.
  mutating func append(_ id: StreamID, _ fields: RawSpan) -> Bool {
    let textBytes = fields.byteCount - 4 * (1 + StreamFields.count(fields))
    guard count < Self.entriesMax, byteCount + textBytes < Self.bytesMax, id >= first else {
      return false
    }
    add(id, EntrySizes(fields))
    return true
  }

  private mutating func add(_ id: StreamID, _ sizes: EntrySizes) {
    // Flags, the ID relative to the first, the values, and last the number of these elements.
    var elementCount = 3 + sizes.fieldCount
    byteCount += 2 + sizes.valueBytes
    byteCount += listpackSize(of: Int64(bitPattern: id.milliseconds &- first.milliseconds))
    byteCount += listpackSize(of: Int64(bitPattern: id.sequence &- first.sequence))
    if sizes.names != names {
      byteCount += listpackSize(of: sizes.fieldCount) + sizes.nameBytes
      elementCount += 1 + sizes.fieldCount
    }
    byteCount += listpackSize(of: elementCount)
    count += 1
    last = id
  }
}

/// What the fields of an entry take in a listpack.
private struct EntrySizes {
  var fieldCount: Int64 = 0
  var nameBytes = 0
  var valueBytes = 0
  /// FNV-1a of the field names, each followed by its length.
  var names: UInt64 = 0xcbf2_9ce4_8422_2325

  init(_ fields: RawSpan) {
    var isName = true
    StreamFields.forEach(fields) { text in
      if isName {
        fieldCount += 1
        nameBytes += listpackSize(of: text)
        // A longer name fills its node.
        for index in 0..<min(text.byteCount, 4096) { mix(UInt64(text.byte(index))) }
        mix(UInt64(text.byteCount) << 8)
      } else {
        valueBytes += listpackSize(of: text)
      }
      isName.toggle()
    }
  }

  private mutating func mix(_ number: UInt64) { names = (names ^ number) &* 0x100_0000_01b3 }
}

/// The bytes of an integer in a listpack.
private func listpackSize(of number: Int64) -> Int {
  if number >= 0, number < 128 { return 2 }
  let bits = 65 - (number < 0 ? ~number : number).leadingZeroBitCount
  return bits <= 13 ? 3 : bits <= 32 ? 2 + (bits + 7) / 8 : 10
}

/// The bytes of a string in a listpack; exact below 16 KiB.
func listpackSize(of text: RawSpan) -> Int {
  if let number = text.integer { return listpackSize(of: number) }
  let size = text.byteCount + (text.byteCount < 64 ? 1 : text.byteCount < 4096 ? 2 : 5)
  return size + (size < 128 ? 1 : 2)
}

extension Collection {
  /// The ranks of the recorded nodes, which are the last parts of a stream.
  var nodes: Range<Int> {
    let first = StreamKey.nodes
    return find(first.rawSpan).rank..<count
  }

  /// The number of nodes; an estimate for entries that are older than the first recorded one.
  var nodeCount: Int {
    let older = endOfOlderEntries(before: nodes.first) - entries().lowerBound
    return nodes.count + (older + StreamNode.entriesMax - 1) / StreamNode.entriesMax
  }

  /// The recorded node at a rank.
  func node(at rank: Int) -> StreamNode { StreamNode(first: id(at: rank), stored: value(rank)) }

  /// The last recorded node.
  var lastNode: StreamNode? {
    var last: StreamNode?
    forEach(count - 1..<count) { key, value in
      guard key.byte(0) == StreamKey.nodeSection else { return false }
      last = StreamNode(first: key.streamID(at: key.byteCount - 16), stored: value)
      return false
    }
    return last
  }

  /// The first ID of the recorded node that held a deleted entry, if that node is now empty.
  func emptyNode(around id: StreamID) -> StreamID? {
    let (next, isFirst) = find(StreamKey.node(id).rawSpan)
    let rank = isFirst ? next : next - 1
    guard nodes.contains(rank) else { return nil }
    let node = node(at: rank)
    let isEmpty = id <= node.last && entries(from: node.first, through: node.last).isEmpty
    return isEmpty ? node.first : nil
  }

  /// The rank after the entries that precede a recorded node; after all entries without one.
  func endOfOlderEntries(before node: Int?) -> Int {
    node.map { find(StreamKey.entry(id(at: $0)).rawSpan).rank } ?? entries().upperBound
  }

  /// The node that would begin with the first of some entries.
  func derivedNode(of ranks: Range<Int>) -> StreamNode {
    var node = StreamNode(id(at: ranks.lowerBound), value(ranks.lowerBound))
    forEach(ranks.dropFirst()) { key, fields in node.append(key.streamID(at: 1), fields) }
    return node
  }
}
