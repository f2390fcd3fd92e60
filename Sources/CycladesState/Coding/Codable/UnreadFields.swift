import CycladesStateMachine

/// Tells the fields that a type encodes and never decodes, such as constants and computed values,
/// from those that it does not know, which would be lost. It encodes the decoded value to see.
struct UnreadFields {
  let tree: ParsedTree
  /// The names of fields that may be lost; `nil` for all.
  let dropped: Set<String>?
  /// Whether this program has just encoded the bytes, so that no field may change.
  let isFresh: Bool
  let referenceScope: ReferenceScope

  /// Whether anything below a node that was read is still unaccounted for.
  func exist(below node: Int) throws(StateCodingError) -> Bool {
    guard tree.nodes[node].mayHaveUnread else { return false }
    if tree.nodes[node].isCollapsed { try tree.expand(node) }
    for child in tree.nodes[node].contents {
      if tree.nodes[child].isRead ? try exist(below: child) : !mayDrop(child) { return true }
    }
    tree.nodes[node].isConsumed = true
    return false
  }

  func mayDrop(_ index: Int) -> Bool {
    let node = tree.nodes[index]
    return tree.nodes[Int(node.parent)].tag == .record
      && (node.tag == .null || dropped?.contains(tree.input.string(node.name)) != false)
  }

  /// Marks as read what the value that was decoded from `node` writes again.
  @inline(never)
  func account(for value: any Encodable, at node: Int, decodeAgain: () -> (any Encodable)?)
    throws(StateCodingError)
  {
    guard let bytes = encode(value) else { return }
    if tree.input.has(bytes, at: tree.nodes[node].start) { return accept(node) }
    // What differs between these two is random, or comes from a clock.
    let second = (isFresh ? value : decodeAgain()).flatMap(encode)
    try compare(
      node, CodedValue(bytes[...]), second.map { CodedValue($0[...]) },
      properties: Self.storedProperties(of: value))
  }

  private func compare(
    _ node: Int, _ copy: CodedValue, _ second: CodedValue?, properties: Set<String>
  ) throws(StateCodingError) {
    guard try exist(below: node), tree.nodes[node].tag == copy.tag else { return }
    let (copies, seconds) = (copy.childrenByName, second?.childrenByName ?? [:])
    guard copy.tag == .record || copies.count == tree.nodes[node].count else { return }
    for child in tree.nodes[node].contents {
      let name = tree.key(of: child).stringValue
      guard let copy = copies[name] else { continue }
      if tree.nodes[child].isRead {
        try compare(child, copy, seconds[name], properties: [])
        continue
      }
      // A computed field may follow the clock or the release. A stored property holds data.
      let mustStay = isFresh || properties.contains(name) || tree.nodes[child].use == .changed
      let stored = CodedValue(try tree.bytes(of: child)[...])
      if mustStay,
        stored.firstChange(in: copy, repeated: seconds[name], ignoring: dropped ?? []) != nil
      {
        tree.nodes[child].use = .changed
      } else {
        accept(child)
      }
    }
  }

  private func accept(_ index: Int) {
    let node = tree.nodes[index]
    tree.nodes[index].isRead = true
    tree.nodes[index].isConsumed = true
    guard node.mayHaveUnread, !node.isCollapsed else { return }
    for child in node.contents { accept(child) }
  }

  private func encode(_ value: any Encodable) -> [UInt8]? {
    try? FastEncoder.lend { encoder in
      encoder.referenceScope = referenceScope
      try encoder.encode(value)
      return encoder.withBytes { [UInt8](copying: $0) }
    }
  }

  private static func storedProperties(of value: Any) -> Set<String> {
    if value is any CustomReflectable { return [] }
    let mirrors = sequence(first: Mirror(reflecting: value), next: \.superclassMirror)
    return Set(mirrors.flatMap { $0.children.compactMap(\.label) })
  }
}
