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
/// one is complete and durable.
final class SnapshotReceiver: FrameFileOwner {
  enum End {
    case complete(SnapshotAssembly.State, StoredSnapshot)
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
  private var assembly: SnapshotAssembly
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
  private static let backlogMax: Int = 8 << 20
  private static let retryTimeout: UInt64 = 500_000_000
  private static let abortTimeout: UInt64 = 5_000_000_000

  /// Starts to pull the snapshot that `source` has offered.
  init(
    _ offer: WireHeader, from source: NodeID, into machine: any StateMachine, now: UInt64,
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
    assembly = SnapshotAssembly(id, machine)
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
    if !isDecoding { host.retired.add(assembly.machine) }
  }

  /// The state is complete, and is being decoded or made durable.
  private var isComplete: Bool { state != nil }

  /// Takes a verified frame; one that was not requested is ignored.
  func received(_ header: WireHeader, _ frame: Bytes) {
    guard SnapshotID(header) == id, !isComplete,
      header.token >= UInt64(assembly.next), header.token < UInt64(asked)
    else { return }
    waiting[Int(header.token)] = (header, frame)
  }

  /// Whether the requested frames are overdue.
  func isStalled(_ now: UInt64) -> Bool {
    !isComplete && !canBuild && now - progressAt > Self.retryTimeout
  }

  /// Whether the next frame has arrived.
  var canBuild: Bool { waiting[assembly.next] != nil }

  /// Restores the next frame into the state, and requests more.
  func build(now: UInt64) {
    guard let (header, frame) = waiting.removeValue(forKey: assembly.next) else { return }
    let body = frame.span.extracting(WireHeader.byteCount..<frame.byteCount)
    let progress: SnapshotAssembly.Progress
    do throws(ReplicationError) {
      guard let next = try assembly.take(header, body) else {
        return fail("frame \(header.token) is out of sequence")
      }
      progress = next
    } catch {
      return fail(error.message)
    }
    progressAt = now
    file.append(frame)
    if case .complete(let state) = progress {
      self.state = state
      if let app = state.machine as? any AppMachine { decode(app) } else { file.finish() }
    } else {
      ask(now)
    }
  }

  private func decode(_ app: any AppMachine) {
    isDecoding = true
    let (lent, machine, retired) = (Lock(app), assembly.machine, host.retired)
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
    while asked < frameCount && asked < assembly.next + Self.framesAhead {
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
    if now - max(askedAt, progressAt) > Self.retryTimeout { asked = assembly.next }
    ask(now)
  }

  private func fail(_ reason: String) {
    cancel()
    ended(.failed(reason))
  }

  func drained(_ file: FrameFile) {}

  func finished(_ file: FrameFile) {
    guard let state else { preconditionFailure("a file was finished before its state") }
    ended(.complete(state, StoredSnapshot(id: id, path: file.path, offsets: file.offsets)))
  }

  func failed(_ file: FrameFile, _ error: ReplicationError) { fail(error.message) }
}
