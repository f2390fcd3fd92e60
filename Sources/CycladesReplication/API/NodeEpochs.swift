import CycladesPaxos

/// Tells the nodes that an app's recovery declared lost from their replacements with the same IDs.
///
/// The epoch of an ID starts at 0. A recovery makes it odd, and the empty node that takes the ID makes
/// it even again. Hellos carry all epochs, and every node stores the highest. A node with data never
/// changes its own epoch, so a lower one gives the lost node away.
///
/// ```
///   count x { u32 node  u32 epoch }  u8 count  u32 marker       nothing before the first recovery
/// ```
struct NodeEpochs: Equatable {
  private(set) var all: [NodeID: UInt32] = [:]

  /// More would not fit into a hello.
  static let countMax = 128
  /// "APPE".
  private static let marker: UInt32 = 0x4550_5041

  subscript(node: NodeID) -> UInt32 {
    get { all[node] ?? 0 }
    set { all[node] = newValue }
  }

  /// The nodes that are lost and not replaced.
  var vacant: [NodeID] { all.filter { $0.value & 1 == 1 }.keys.sorted() }

  mutating func vacate(_ node: NodeID) { self[node] |= 1 }

  /// Returns whether the ID was vacant.
  mutating func occupy(_ node: NodeID) -> Bool {
    guard self[node] & 1 == 1 else { return false }
    self[node] &+= 1
    return true
  }

  mutating func merge(_ other: NodeEpochs) { all.merge(other.all, uniquingKeysWith: max) }

  var encoded: [UInt8] {
    if all.isEmpty { return [] }
    let nodes = all.keys.sorted().suffix(Self.countMax)
    var output = Reply()
    for node in nodes {
      output.append(littleEndian: node.rawValue)
      output.append(littleEndian: self[node])
    }
    output.append(UInt8(nodes.count))
    output.append(littleEndian: Self.marker)
    return output.bytes
  }
}

extension NodeEpochs {
  init(endOf bytes: [UInt8]) {
    self.init()
    let end = bytes.count - 5
    guard end >= 0, bytes.rawSpan.littleEndianInteger(at: end + 1, as: UInt32.self) == Self.marker,
      case let start = end - 8 * Int(bytes[end]), start >= 0
    else { return }
    var input = ByteReader(bytes.rawSpan.extracting(start..<end))
    while let node = input.read(UInt32.self), let epoch = input.read(UInt32.self) {
      self[NodeID(node)] = epoch
    }
  }
}
