import CycladesPaxos
import CycladesTransport
import Glibc

extension DataFolder {
  func path(of id: SnapshotID) -> String { path + "/" + SnapshotFormat.name(id) }

  /// Writes those runs of a group that are only in memory. It blocks.
  func write(_ runs: [NamedRun], of group: Int) throws(ReplicationError) {
    for named in runs {
      guard let image = named.run.image else { continue }
      let id = SnapshotID(named, in: UInt32(group))
      // A cancelled write may still have the file open.
      try? Files.remove(path(of: id) + SnapshotFormat.unfinished)
      try writeSnapshot(id, nil) { try RunImage(image).forEachPart($0) }
      named.run.attach(to: path(of: id))
    }
  }

  /// Writes a snapshot durably into the folder of a node that is not running. A run has no `head`.
  ///
  /// - Parameter parts: Passes the parts of the machine's state to its argument.
  func writeSnapshot(
    _ id: SnapshotID, _ head: SnapshotHead?, parts: (([UInt8]) throws -> Void) throws -> Void
  ) throws(ReplicationError) {
    try write(head?.runs ?? [], of: Int(id.group))
    let file = path(of: id)
    let descriptor = try Files.open(file + SnapshotFormat.unfinished, O_RDWR | O_CREAT | O_TRUNC)
    defer { Files.close(descriptor) }
    let cluster = HostConfiguration.hash(ofCluster: identity.cluster)
    let pool = BufferPool(budgetBytes: 1 << 40)
    var offset = 0
    var frameIndex = 0
    var parity = FileParity()
    func append(_ content: SnapshotFrames.Frame, time: UInt64 = 0) throws {
      var header = id.header(
        content.kind, index: frameIndex, cluster: cluster, node: identity.node,
        bodyByteCount: content.body.count)
      header.flags = content.flags
      header.time = time
      var buffer = try Buffer(minimumCapacity: header.frameByteCount, in: pool)
      buffer.appendZeros(WireHeader.byteCount)
      buffer.append(content.body)
      let frame = buffer.freeze()
      frame.seal(&header)
      try Files.write([UInt8](copying: frame.span), to: descriptor, file, at: offset)
      parity.add(frame.span)
      offset += frame.byteCount
      frameIndex += 1
    }
    do {
      try append(.init(kind: .snapshotHead, body: head?.encode() ?? []), time: head?.logTime ?? 0)
      try parts { part in
        var frames = SnapshotFrames(WholeSnapshot(part))
        while case let frame = frames.next(), frame.kind != .snapshotEnd { try append(frame) }
      }
      try append(.init(kind: .snapshotEnd))
    } catch {
      throw error as? ReplicationError
        ?? ReplicationError(.ioFailed, "cannot write \(file): \(error)")
    }
    try Files.write(parity.finish(), to: descriptor, file, at: offset)
    try Files.sync(descriptor, file)
    try Files.rename(file + SnapshotFormat.unfinished, to: file)
    try Files.syncFolder(path)
  }
}

extension SnapshotSource {
  /// Passes all parts to `body`.
  package func readAll(_ body: ([UInt8]) throws -> Void) throws {
    let target = Knobs.current.snapshotPartBytes
    if let detached = self as? any DetachedSnapshot {
      return try detached.forEachPart(byteCountTarget: target, body)
    }
    var source = self
    var part = Reply()
    while source.next(into: &part, byteCountTarget: target) {
      try body(part.bytes)
      part.removeAll()
    }
  }
}
