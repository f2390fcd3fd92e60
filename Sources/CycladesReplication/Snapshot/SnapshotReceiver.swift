import CycladesPaxos
import CycladesTransport

/// What a receiver of snapshots needs of its host.
protocol SnapshotReceiverHost: AnyObject {
  var retired: RetiredMachines { get }
  func send(_ header: inout WireHeader, _ body: RawSpan, to peer: NodeID)
}

/// Pulls one snapshot from a peer frame by frame, writes the frames to a file, and restores the
/// state from them as they arrive.
///
/// A few frames are requested ahead. They may arrive in any order, because the source reads them
/// from disk, and missing ones are requested again. The replica keeps its old state until the new
/// one is complete and durable. Without a machine it writes only the file, for a `SnapshotLoader`.
final class SnapshotReceiver: FrameFileOwner {
  enum End {
    case complete(SnapshotAssembly.State?, StoredSnapshot)
    case failed(String)
  }

  let id: SnapshotID
  let source: NodeID
  private let node: NodeID
  private let cluster: UInt64
  private unowned let host: any SnapshotReceiverHost
  private let reactor: Reactor
  private let ended: (End) -> Void
  /// Whether another thread has the machine, to decode its state.
  private var isDecoding = false
  private var isCancelled = false
  private var assembly: SnapshotAssembly?
  /// The index of the next frame to write.
  private var next = 0
  private var file: FrameFile!
  private var state: SnapshotAssembly.State?
  /// By index: frames that have arrived and are not restored yet.
  private var waiting: [Int: (header: WireHeader, frame: Bytes)] = [:]
  /// The index of the next frame to request.
  private var asked = 0
  private let frameCount: Int
  private(set) var progressAt: UInt64
  private var askedAt: UInt64

  /// The most frames that are requested ahead.
  private static let framesAhead: Int = 8
  /// Backpressure: no more frames are requested while this many bytes wait for the disk.
  private static let backlogMax: Int = 2 << 20
  private static let retryTimeout: UInt64 = 500_000_000
  private static let abortTimeout: UInt64 = 5_000_000_000

  /// Starts to pull the snapshot that `source` has offered.
  init(
    _ offer: WireHeader, from source: NodeID, into machine: (any StateMachine)?, now: UInt64,
    node: NodeID,
    cluster: UInt64, folder: DataFolder, reactor: Reactor, host: any SnapshotReceiverHost,
    ended: @escaping (End) -> Void
  ) throws(ReplicationError) {
    id = SnapshotID(offer)
    self.source = source
    self.node = node
    self.cluster = cluster
    self.host = host
    self.ended = ended
    self.reactor = reactor
    (machine as? any AppMachine)?.defersDecoding = true
    frameCount = Int(offer.count)
    assembly = machine.map { SnapshotAssembly(SnapshotID(offer), $0) }
    progressAt = now
    askedAt = now
    file = try FrameFile(
      SnapshotFormat.name(group: id.group, slot: id.slot), folder: folder, reactor: reactor,
      owner: self)
    ask(now)
  }

  /// Cancels the transfer and deletes its file.
  func cancel() {
    file.discard()
    isCancelled = true
    if !isDecoding, let assembly { host.retired.add(assembly.machine) }
  }

  /// The state is complete, and is being decoded or made durable.
  private var isComplete = false

  /// Takes a verified frame; one that was not requested is ignored.
  func received(_ header: WireHeader, _ frame: Bytes) {
    guard SnapshotID(header) == id, !isComplete,
      header.token >= UInt64(next), header.token < UInt64(asked)
    else { return }
    waiting[Int(header.token)] = (header, frame)
  }

  /// Whether the requested frames are overdue.
  func isStalled(_ now: UInt64) -> Bool {
    !isComplete && !canBuild && now - progressAt > Self.retryTimeout
  }

  /// Whether the next frame has arrived.
  var canBuild: Bool { waiting[next] != nil }

  /// Restores the next frame into the state, and requests more.
  func build(now: UInt64) {
    guard let (header, frame) = waiting.removeValue(forKey: next) else { return }
    let body = frame.span.extracting(WireHeader.byteCount..<frame.byteCount)
    let isLast = header.kind == .snapshotEnd
    do throws(ReplicationError) {
      let progress = try assembly?.take(header, body)
      guard assembly == nil ? isLast == (next == frameCount - 1) : progress != nil else {
        return fail("frame \(header.token) is out of sequence")
      }
      if case .complete(let state) = progress { self.state = state }
    } catch {
      return fail(error.message)
    }
    next += 1
    progressAt = now
    file.append(frame)
    guard isLast else { return ask(now) }
    isComplete = true
    guard let machine = state?.machine, let app = machine as? any AppMachine else {
      return file.finish()
    }
    decode(app, machine)
  }

  private func decode(_ app: any AppMachine, _ machine: any StateMachine) {
    isDecoding = true
    let lent = Lock(app)
    let retired = host.retired
    reactor.offload("restore") {
      lent.withLock { app in Result { try app.finishRestoring() } }
    } done: { [weak self, weak retired] result in
      guard let self, !isCancelled else { return retired?.add(machine) ?? () }
      isDecoding = false
      if case .failure(let error) = result { return fail(SnapshotAssembly.refusal(error).message) }
      file.finish()
    }
  }

  private func ask(_ now: UInt64) {
    guard file.backlog < Self.backlogMax else { return }
    while asked < frameCount && asked < next + Self.framesAhead {
      if waiting[asked] == nil {
        var header = id.header(.snapshotPull, index: asked, cluster: cluster, node: node)
        host.send(&header, RawSpan(), to: source)
      }
      asked += 1
      askedAt = now
    }
  }

  /// Requests overdue frames again, and fails after a long time without progress.
  func tick(_ now: UInt64) {
    if isComplete { return }
    if file.backlog >= Self.backlogMax {
      progressAt = now
      return
    }
    if now - progressAt > Self.abortTimeout { return fail("timed out waiting for the peer") }
    if now - max(askedAt, progressAt) > Self.retryTimeout { asked = next }
    ask(now)
  }

  private func fail(_ reason: String) {
    cancel()
    ended(.failed(reason))
  }

  func drained(_ file: FrameFile) { ask(reactor.now.nanoseconds) }

  func finished(_ file: FrameFile) {
    ended(.complete(state, StoredSnapshot(id: id, path: file.path, offsets: file.offsets)))
  }

  func failed(_ file: FrameFile, _ error: ReplicationError) { fail(error.message) }
}
