/// A type in an actor's state whose new fields take their values from `init()`.
///
/// The state itself needs no conformance, because it has an initial value. Add one to a type that the
/// initial value does not contain, such as the element of a collection.
public protocol HasDefaultValues: Encodable {
  /// Makes a value with the default of every field.
  init()
}

/// The values for fields that a type decodes and the bytes lack, during one decoding.
///
/// They are looked up only when a type asks for a missing field. Merging records beforehand would also
/// bring back dictionary entries and optionals that the app has removed.
package final class FieldDefaults {
  /// The values that are being decoded and have defaults, outermost first.
  private var sources: [(node: Int, bytes: () -> [UInt8]?)] = []

  /// - Parameter initial: An encoded value of the outermost type.
  package init(initial: [UInt8]?) { sources.append((0, { initial })) }

  /// Returns whether the type has defaults. They then apply until `leave`.
  func enter(_ type: Any.Type, at node: Int) -> Bool {
    guard let type = type as? any HasDefaultValues.Type else { return false }
    func bytes() -> [UInt8]? {
      try? FastEncoder.lend { encoder in
        let value: any Encodable = type.init()
        try encoder.encode(value)
        return encoder.withBytes { [UInt8](copying: $0) }
      }
    }
    sources.append((node, bytes))
    return true
  }

  func leave() { sources.removeLast() }

  /// The encoded default of a field, from the innermost source that has it.
  func bytes(of field: String, in record: Int, of tree: ParsedTree) -> [UInt8]? {
    var (path, node) = ([field], record)
    while true {
      for source in sources.reversed() where source.node == node {
        let root = source.bytes().map { CodedValue($0[...]) }
        if let value = path.reduce(root, { $0?.childrenByName[$1] }) { return Array(value.bytes) }
      }
      let parent = Int(tree.nodes[node].parent)
      guard parent >= 0, tree.nodes[parent].tag == .record else { return nil }
      path.insert(tree.key(of: node).stringValue, at: 0)
      node = parent
    }
  }
}
