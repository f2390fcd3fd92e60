import CycladesState

/// Collects the records of one iteration into a frame for each node. A record is a 32-bit shard, and
/// a `CallRecord` or a `NodeMessage`.
final class Frames {
  private final class Frame {
    let node: NodeID
    var records = Reply()
    var isListed = false

    init(_ node: NodeID) { self.node = node }
  }

  private let send: ([UInt8], NodeID) -> Void
  /// Sorted by node.
  private var frames: [Frame] = []
  private var filled: [Frame] = []

  private static let bytesMax = 1 << 20

  init(send: @escaping ([UInt8], NodeID) -> Void) { self.send = send }

  private func frame(for node: NodeID) -> Frame {
    let index = frames.index(notBelow: UInt64(node.rawValue)) { UInt64($0.node.rawValue) }
    if index == frames.count || frames[index].node != node { frames.insert(Frame(node), at: index) }
    return frames[index]
  }

  @inline(__always) func append(about shard: UInt32, to node: NodeID, _ body: (inout Reply) -> Void)
  {
    let frame = frame(for: node)
    if !exchange(&frame.isListed, with: true) { filled.append(frame) }
    frame.records.append(littleEndian: shard)
    body(&frame.records)
    if frame.records.byteCount >= Self.bytesMax { flush(frame) }
  }

  func flush(to node: NodeID) { flush(frame(for: node)) }

  func flushAll() {
    while let frame = filled.popLast() {
      frame.isListed = false
      flush(frame)
    }
  }

  private func flush(_ frame: Frame) {
    guard frame.records.byteCount > 0 else { return }
    send(frame.records.bytes, frame.node)
    frame.records.clear(keptBytesMax: Self.bytesMax / 4)
  }
}
