package import CycladesStateMachine

/// The snapshot of a `ReplicatedState`, for a reader that does not decode the state.
package struct SnapshotContents {
  /// As its codec wrote it.
  package let state: [UInt8]
  package let effects = Effects(retentionBytes: .max) { _, _ in [] }
  private let header: SnapshotHeader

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
    if header.effectsByteCount > 0 {
      try effects.restore(bytes.rawSpan.extracting(droppingFirst: Int(header.byteCount)))
    }
    bytes.removeLast(Int(header.effectsByteCount))
    state = bytes
    self.header = header
  }

  /// With the same bytes of the state, and the effects as they are now.
  package func snapshot<State: ReplicatedState>(of _: State.Type) -> any SnapshotSource {
    TypedSnapshot<State>(
      .encoded(state), effects.stored, header.history, nil, appVersion: header.appVersion)
  }
}
