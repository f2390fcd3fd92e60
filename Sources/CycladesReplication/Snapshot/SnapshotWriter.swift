import CycladesPaxos
import CycladesTransport

/// Receives the result of writing a snapshot.
protocol SnapshotWriterOwner: AnyObject {
  func written(_ snapshot: StoredSnapshot)
  func notWritten(_ id: SnapshotID, _ error: ReplicationError)
}

/// Writes a snapshot or a run of a group to a file while the group keeps running.
///
/// Each frame is encoded when the previous one is written. So the disk sets the pace, and an event
/// loop iteration is delayed by at most one part. A `DetachedSnapshot` is encoded on another thread.
final class SnapshotWriter: FrameFileOwner {
  let id: SnapshotID
  /// Those that the snapshot names. It waits until they are durable.
  let runs: [NamedRun]
  private var frames: SnapshotFrames
  private unowned let owner: any SnapshotWriterOwner
  private let cluster: UInt64
  private let node: NodeID
  private let pool: BufferPool
  private var file: FrameFile!
  private var index = 0
  private var encoder: SnapshotEncoder?
  /// Whether the file waits for the encoder or for a run.
  private var isStarved = false

  /// Starts writing; `source` is the machine's state in the slot of `id`. A run has no `head`.
  init(
    _ id: SnapshotID, _ head: SnapshotHead?, _ source: any SnapshotSource, cluster: UInt64,
    node: NodeID, folder: DataFolder, reactor: Reactor, owner: any SnapshotWriterOwner
  ) throws(ReplicationError) {
    self.id = id
    runs = head?.runs ?? []
    frames = SnapshotFrames(source)
    self.owner = owner
    self.cluster = cluster
    self.node = node
    pool = reactor.pool
    file = try FrameFile(
      SnapshotFormat.name(id), folder: folder, reactor: reactor,
      owner: self)
    do {
      try append(
        .init(kind: .snapshotHead, body: head?.encode() ?? []), logTime: head?.logTime ?? 0)
      guard let source = source as? any DetachedSnapshot, !reactor.isSimulated else { return }
      let encoder = try SnapshotEncoder(source, reactor: reactor) { [unowned self] in resume() }
      (self.encoder, frames) = (encoder, SnapshotFrames(encoder))
    } catch {
      file.discard()
      throw error
    }
  }

  /// Bytes encoded so far.
  var byteCount: Int { file.offsets.last! }

  /// Cancels the snapshot and deletes its file.
  func cancel() {
    encoder?.cancel()
    file.discard()
  }

  var awaitsRuns: Bool { runs.contains { $0.run.path == nil } }

  /// Continues if what it has waited for is there.
  func resume() { if isStarved { drained(file) } }

  func drained(_ file: FrameFile) {
    do {
      isStarved = try encoder?.isReady == false || awaitsRuns
      if isStarved { return }
      let frame = frames.next()
      try append(frame)
      if frame.kind == .snapshotEnd { file.finish() }
    } catch {
      cancel()
      owner.notWritten(id, error)
    }
  }

  private func append(
    _ content: SnapshotFrames.Frame, logTime: UInt64 = 0
  ) throws(ReplicationError) {
    var header = id.header(
      content.kind, index: index, cluster: cluster, node: node, bodyByteCount: content.body.count)
    header.flags = content.flags
    header.time = logTime
    index += 1
    do {
      var buffer = try Buffer(minimumCapacity: header.frameByteCount, in: pool)
      buffer.appendZeros(WireHeader.byteCount)
      buffer.append(content.body)
      let frame = buffer.freeze()
      frame.seal(&header)
      file.append(frame)
    } catch {
      throw ReplicationError(.ioFailed, "out of memory for a snapshot: \(error)")
    }
  }

  func finished(_ file: FrameFile) {
    owner.written(StoredSnapshot(id: id, path: file.path, offsets: file.offsets, runs: runs))
  }

  func failed(_ file: FrameFile, _ error: ReplicationError) { owner.notWritten(id, error) }
}
