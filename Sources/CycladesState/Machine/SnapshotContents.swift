import CycladesStateMachine

/// The snapshot of a `ReplicatedState`, for a reader that does not have its type.
package struct SnapshotContents {
  /// As its codec wrote it.
  package let state: [UInt8]
  package let effects: Effects.Stored?

  /// - Parameter parts: Passes the snapshot's parts to its argument.
  package init(parts: (([UInt8]) throws -> Void) throws -> Void) throws {
    var header: SnapshotHeader?
    var bytes: [UInt8] = []
    try parts { part in
      if header == nil { header = try SnapshotHeader(part.rawSpan) } else { bytes += part }
    }
    guard let header, bytes.count == header.totalByteCount else {
      throw StateCodingError("it does not have the size that its header says")
    }
    let restored = Effects(retentionBytes: .max) { _ in [] }
    if header.effectsByteCount > 0 {
      try restored.restore(bytes.rawSpan.extracting(droppingFirst: Int(header.byteCount)))
    }
    effects = restored.stored
    bytes.removeLast(Int(header.effectsByteCount))
    state = bytes
  }
}
