/// The structure of encoded bytes, checked without knowing their type.
///
/// Every release of an app therefore agrees on whether bytes are malformed. There is at most one
/// node for each byte, whatever counts the bytes claim.
struct ParsedTree {
  struct Node: BitwiseCopyable {
    /// A number's bits, a string's offset in `input`, or a container's first child. Children are
    /// consecutive.
    var value: UInt64 = 0
    /// The bytes of a string, or the children of a container.
    var count: Int32 = 0
    var nameStart: Int32 = 0
    var nameEnd: Int32 = 0
    var parent: Int32
    var tag = Format.Tag.null
    /// Whether the decoded type has asked for this node.
    var isRead = false

    var name: Range<Int> { Int(nameStart)..<Int(nameEnd) }
    var contents: Range<Int> { Int(value)..<Int(value) + Int(count) }
  }

  let input = Stack<UInt8>()
  let nodes = Stack<Node>()

  /// Replaces the tree. Node 0 is the root.
  func parse(_ bytes: RawSpan) throws(StateCodingError) {
    nodes.append(Node(parent: -1))
    guard bytes.byteCount <= Format.byteCountMax else { throw malformed(0, Format.tooLarge) }
    input.append(bytes)
    var offset = 0
    try parse(0, &offset, depth: 0)
    guard offset == input.count else { throw malformed(0, "there are bytes after its end") }
  }

  func removeAll() {
    input.removeAll()
    nodes.removeAll()
  }

  @inline(__always)
  private func parse(_ node: Int, _ offset: inout Int, depth: Int) throws(StateCodingError) {
    guard offset < input.count else { throw truncated(node) }
    guard let tag = Format.Tag(rawValue: input[offset]) else {
      throw malformed(node, "the tag \(input[offset]) is unknown")
    }
    offset += 1
    nodes[node].tag = tag
    switch tag {
    case .null, .false, .true: break
    case .unsigned, .negative: nodes[node].value = try varint(&offset, of: node)
    case .wideUnsigned, .wideNegative:
      nodes[node].value = UInt64(offset)
      for _ in 0..<2 { _ = try varint(&offset, of: node) }
    case .double:
      guard input.count - offset >= 8 else { throw truncated(node) }
      for byte in 0..<8 { nodes[node].value |= UInt64(input[offset + byte]) << (8 * byte) }
      offset += 8
    case .string, .bytes:
      let count = try count(&offset, of: node)
      (nodes[node].value, nodes[node].count) = (UInt64(offset), Int32(count))
      offset += count
    case .list, .record: offset = try parseChildren(of: node, from: offset, depth: depth)
    }
  }

  /// Returns the offset after them.
  @inline(never)
  private func parseChildren(of node: Int, from start: Int, depth: Int) throws(StateCodingError)
    -> Int
  {
    var offset = start
    let tag = nodes[node].tag
    guard depth < Format.depthMax else { throw malformed(node, Format.tooDeep) }
    let (first, count) = (nodes.count, try count(&offset, of: node))
    guard first + count <= input.count else { throw truncated(node) }
    (nodes[node].value, nodes[node].count) = (UInt64(first), Int32(count))
    nodes.append(Node(parent: Int32(node)), times: count)
    for child in first..<first + count {
      if tag == .record { try parseName(child, &offset, isFirst: child == first) }
      try parse(child, &offset, depth: depth + 1)
    }
    return offset
  }

  @inline(__always)
  private func parseName(_ node: Int, _ offset: inout Int, isFirst: Bool) throws(StateCodingError) {
    let count = try count(&offset, of: Int(nodes[node].parent))
    (nodes[node].nameStart, nodes[node].nameEnd) = (Int32(offset), Int32(offset + count))
    offset += count
    guard isFirst || input.compare(nodes[node - 1].name, nodes[node].name) < 0 else {
      throw malformed(node, "it is repeated or out of order")
    }
  }

  @inline(__always) func varint(_ offset: inout Int, of node: Int) throws(StateCodingError)
    -> UInt64
  {
    var (value, shift): (UInt64, UInt64) = (0, 0)
    while true {
      guard offset < input.count else { throw truncated(node) }
      let byte = input[offset]
      offset += 1
      guard shift < 63 || byte <= 1 else { throw malformed(node, "a varint exceeds 64 bits") }
      value |= UInt64(byte & 0x7F) &<< shift
      if byte < 0x80 { return value }
      shift += 7
    }
  }

  /// A number of things that each take at least one of the remaining bytes.
  @inline(__always)
  private func count(_ offset: inout Int, of node: Int) throws(StateCodingError) -> Int {
    let count = try varint(&offset, of: node)
    guard count <= input.count - offset else { throw truncated(node) }
    return Int(truncatingIfNeeded: count)
  }

  /// The child of a record that has this name.
  func field(_ name: consuming String, of record: Int) -> Int? {
    input.search(name, among: nodes[record].contents) { nodes[$0].name }
  }

  /// Turns packed bytes into a list of integers.
  func unpack(_ list: Int) {
    guard nodes[list].tag == .bytes else { return }
    let bytes = nodes[list].contents
    (nodes[list].tag, nodes[list].value) = (.list, UInt64(nodes.count))
    for index in bytes {
      nodes.append(
        Node(value: UInt64(input[index]), parent: Int32(list), tag: .unsigned, isRead: true))
    }
  }

  func path(to node: Int) -> [any CodingKey] {
    var (path, node) = ([any CodingKey](), node)
    while case let parent = Int(nodes[node].parent), parent >= 0 {
      path.append(
        nodes[parent].tag == .record
          ? PathKey(stringValue: input.string(nodes[node].name))
          : PathKey(intValue: node - Int(nodes[parent].value)))
      node = parent
    }
    return path.reversed()
  }

  @inline(never) private func truncated(_ node: Int) -> StateCodingError {
    malformed(node, "the bytes end before it does")
  }

  @inline(never) private func malformed(_ node: Int, _ reason: String) -> StateCodingError {
    StateCodingError(field: path(to: node).fieldName, reason, isMalformed: true)
  }
}
