/// The structure of encoded bytes, checked without knowing their type.
///
/// Every release of an app therefore agrees on whether bytes are malformed. A large container is
/// checked, but then *collapsed*: it has no children until it is expanded. That bounds the nodes,
/// whatever counts the bytes claim.
struct ParsedTree {
  enum Use: BitwiseCopyable {
    case unread
    /// The decoded type has asked for the node, or writes it without decoding it.
    case read
    /// The type does not decode the node, and writes another value in its place.
    case changed
  }

  struct Node: BitwiseCopyable {
    /// A number's bits, a string's offset in `input`, or a container's first child. Children are
    /// consecutive. A collapsed container has the offset of its first child.
    var value: UInt64 = 0
    /// The bytes of a string, or the children of a container.
    var count = 0
    /// The bounds of a field's name. An item of a list has its index and its offset.
    var nameStart = 0
    var nameEnd = 0
    var parent: Int32
    var tag = Format.Tag.null
    var use = Use.unread
    var isCollapsed = false
    /// Whether all of its children are accounted for.
    var isConsumed = false

    var isRead: Bool {
      get { use == .read }
      set { use = newValue ? .read : .unread }
    }
    var mayHaveUnread: Bool { (tag == .record || tag == .list) && !isConsumed }
    /// The offset of its tag.
    var start: Int { nameEnd }
    var name: Range<Int> { nameStart..<nameEnd }
    var contents: Range<Int> { Int(value)..<Int(value) + count }
  }

  /// The place of a container's next child.
  struct Cursor {
    let parent: Int
    let isRecord: Bool
    var offset: Int
    var position = 0
    /// The name of the previous child.
    var name = 0..<0
  }

  let input = Stack<UInt8>()
  let nodes = Stack<Node>()

  /// Parses the value at the start of `input` into node 0, and returns the offset after it.
  func parseRoot(depth: Int) throws(StateCodingError) -> Int {
    if depth < Format.depthMax, let end = input.withBytes(parseFlatRecord) { return end }
    nodes.truncate(to: 0)
    nodes.append(Node(parent: -1))
    var offset = 0
    try parse(0, &offset, depth: depth)
    return offset
  }

  /// A shortcut for the commonest command: a small record of integers, booleans and short strings.
  /// Returns `nil` for anything else, and leaves errors to the general parser.
  @inline(__always) private func parseFlatRecord(_ bytes: RawSpan) -> Int? {
    guard bytes.byte(at: 0) == Format.Tag.record.rawValue, let count = bytes.byte(at: 1),
      count <= Format.treeElementsMax
    else { return nil }
    nodes.append(Node(value: 1, count: Int(count), parent: -1, tag: .record))
    var offset = 2
    var previous = 0..<0
    for _ in 0..<count {
      guard let length = bytes.byte(at: offset), length < 0x80 else { return nil }
      var node = Node(nameStart: offset &+ 1, nameEnd: offset &+ 1 &+ Int(length), parent: 0)
      guard let tag = bytes.byte(at: node.start).flatMap(Format.Tag.init),
        previous.count < length || input.compare(previous, node.name) < 0
      else { return nil }
      node.tag = tag
      offset = node.start &+ 1
      switch tag {
      case .null, .false, .true: break
      case .unsigned, .negative:
        guard let value = try? varint(&offset, of: 0) else { return nil }
        node.value = value
      case .string, .bytes:
        guard let size = bytes.byte(at: offset), size < 0x80 else { return nil }
        node.value = UInt64(truncatingIfNeeded: offset &+ 1)
        node.count = Int(size)
        offset &+= 1 &+ node.count
      default: return nil
      }
      previous = node.name
      nodes.append(node)
    }
    return offset <= bytes.byteCount ? offset : nil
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
      (nodes[node].value, nodes[node].count) = (UInt64(offset), count)
      offset += count
    case .list, .record: offset = try parseChildren(of: node, from: offset, depth: depth)
    }
  }

  /// Returns the offset after them.
  @inline(never)
  private func parseChildren(of node: Int, from start: Int, depth: Int) throws(StateCodingError)
    -> Int
  {
    guard depth < Format.depthMax else { throw malformed(node, Format.tooDeep) }
    var offset = start
    let (first, count) = (nodes.count, try count(&offset, of: node))
    (nodes[node].value, nodes[node].count) = (UInt64(offset), count)
    guard count > Format.treeElementsMax else { return try addChildren(of: node, depth: depth) }
    nodes[node].isCollapsed = true
    var cursor = children(of: node)
    if !cursor.isRecord { input.withBytes { Self.skipNumbers(in: $0, &cursor, count: count) } }
    for _ in cursor.position..<count {
      try appendChild(&cursor, depth: depth + 1)
      nodes.truncate(to: first)
    }
    return cursor.offset
  }

  /// Moves over the numbers at the start of a list. It leaves long varints and errors to `parse`.
  private static func skipNumbers(in bytes: RawSpan, _ cursor: inout Cursor, count: Int) {
    while cursor.position < count, let tag = bytes.byte(at: cursor.offset).flatMap(Format.Tag.init),
      let word = bytes.littleEndianInteger(at: cursor.offset + 1, as: UInt64.self)
    {
      let lastBytes = ~word & 0x8080_8080_8080_8080
      switch tag {
      case .double: cursor.offset += 9
      case .unsigned where lastBytes != 0, .negative where lastBytes != 0:
        cursor.offset += 2 + lastBytes.trailingZeroBitCount / 8
      case .unsigned where bytes.byte(at: cursor.offset + 9) ?? .max < 0x80: cursor.offset += 10
      default: return
      }
      cursor.position += 1
    }
  }

  @inline(__always)
  private func addChildren(of node: Int, depth: Int) throws(StateCodingError) -> Int {
    var cursor = children(of: node)
    let (first, count) = (nodes.count, nodes[node].count)
    (nodes[node].value, nodes[node].isCollapsed) = (UInt64(first), false)
    nodes.append(Node(parent: Int32(node)), times: count)
    for child in first..<first + count { try parseChild(child, &cursor, depth: depth + 1) }
    return cursor.offset
  }

  /// The first child of a collapsed container.
  @inline(__always) func children(of node: Int) -> Cursor {
    Cursor(parent: node, isRecord: nodes[node].tag == .record, offset: Int(nodes[node].value))
  }

  /// Parses the next child of a collapsed container into new nodes.
  func appendChild(_ cursor: inout Cursor, depth: Int) throws(StateCodingError) {
    nodes.append(Node(parent: Int32(cursor.parent)))
    try parseChild(nodes.count - 1, &cursor, depth: depth)
  }

  /// Gives a collapsed container its children.
  @inline(never) func expand(_ node: Int) throws(StateCodingError) {
    _ = try addChildren(of: node, depth: 0)
  }

  @inline(__always)
  private func parseChild(_ node: Int, _ cursor: inout Cursor, depth: Int) throws(StateCodingError)
  {
    if cursor.isRecord {
      let count = try count(&cursor.offset, of: cursor.parent)
      let name = cursor.offset..<cursor.offset + count
      (nodes[node].nameStart, nodes[node].nameEnd) = (name.lowerBound, name.upperBound)
      guard cursor.position == 0 || input.compare(cursor.name, name) < 0 else {
        throw malformed(node, "it is repeated or out of order")
      }
      (cursor.name, cursor.offset) = (name, name.upperBound)
    } else {
      nodes[node].nameStart = cursor.position
      nodes[node].nameEnd = cursor.offset
    }
    cursor.position += 1
    try parse(node, &cursor.offset, depth: depth)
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
    let children = nodes[record].contents
    guard children.count <= 8, let small = SmallString(copy name) else {
      return input.search(name, among: children) { nodes[$0].name }
    }
    for child in children where nodes[child].nameEnd &- nodes[child].nameStart == small.count {
      if input.smallString(nodes[child].name) == small { return child }
    }
    return nil
  }

  /// Turns packed bytes into a list of integers.
  func unpack(_ list: Int) {
    guard nodes[list].tag == .bytes else { return }
    let bytes = nodes[list].contents
    (nodes[list].tag, nodes[list].value) = (.list, UInt64(nodes.count))
    for index in bytes {
      nodes.append(
        Node(
          value: UInt64(input[index]), nameStart: index - bytes.lowerBound, parent: Int32(list),
          tag: .unsigned, use: .read))
    }
  }

  /// Whether every node was read, and none hides children.
  @inline(__always) var isAllRead: Bool {
    (0..<nodes.count).allSatisfy { nodes[$0].isRead && !nodes[$0].isCollapsed }
  }

  /// Whether all below a node was read, which is then remembered.
  func consumeIfRead(_ node: Int) -> Bool {
    guard nodes[node].mayHaveUnread else { return true }
    if nodes[node].isCollapsed { return false }
    for child in nodes[node].contents {
      guard nodes[child].isRead, !nodes[child].mayHaveUnread || consumeIfRead(child) else {
        return false
      }
    }
    nodes[node].isConsumed = true
    return true
  }

  /// Where the encoding of a node is. It is parsed again to find its end.
  func range(of node: Int) throws(StateCodingError) -> Range<Int> {
    let spare = nodes.count
    defer { nodes.truncate(to: spare) }
    nodes.append(Node(parent: -1))
    var end = nodes[node].start
    try parse(spare, &end, depth: 0)
    return nodes[node].start..<end
  }

  func bytes(of node: Int) throws(StateCodingError) -> [UInt8] { input.array(try range(of: node)) }

  func key(of node: Int) -> PathKey {
    nodes[Int(nodes[node].parent)].tag == .record
      ? PathKey(stringValue: input.string(nodes[node].name))
      : PathKey(intValue: nodes[node].nameStart)
  }

  func path(to node: Int) -> [any CodingKey] {
    var (path, node) = ([any CodingKey](), node)
    while case let parent = Int(nodes[node].parent), parent >= 0 {
      path.append(key(of: node))
      node = parent
    }
    return path.reversed()
  }

  @inline(never) private func truncated(_ node: Int) -> StateCodingError {
    malformed(node, "the bytes end before it does")
  }

  @inline(never) func malformed(_ node: Int, _ reason: String) -> StateCodingError {
    StateCodingError(field: path(to: node).fieldName, reason, isMalformed: true)
  }
}
