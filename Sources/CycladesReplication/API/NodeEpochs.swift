import CycladesPaxos

/// Tells the nodes that an app's recovery declared lost from their replacements with the same IDs.
///
/// The epoch of an ID starts at 0. A recovery makes it odd, and the empty node that takes the ID makes
/// it even again. Hellos carry all epochs, and every node stores the highest. A node with data never
/// changes its own epoch, so a lower one gives the lost node away.
struct NodeEpochs: Equatable {
  private(set) var all: [NodeID: UInt32] = [:]

  /// More would not fit into a hello.
  static let countMax = 128
  static let entryByteCount = 8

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

  /// The form in a hello: `u32 node  u32 epoch` for each.
  var encoded: [UInt8] {
    var output = Reply()
    for node in all.keys.sorted().suffix(Self.countMax) {
      output.append(littleEndian: node.rawValue)
      output.append(littleEndian: self[node])
    }
    return output.bytes
  }
}

extension NodeEpochs {
  init?(decoding bytes: [UInt8]) {
    let (count, rest) = bytes.count.quotientAndRemainder(dividingBy: Self.entryByteCount)
    guard count <= Self.countMax, rest == 0 else { return nil }
    self.init()
    var input = ByteReader(bytes.rawSpan)
    while let node = input.read(UInt32.self), let epoch = input.read(UInt32.self) {
      self[NodeID(node)] = epoch
    }
  }
}
