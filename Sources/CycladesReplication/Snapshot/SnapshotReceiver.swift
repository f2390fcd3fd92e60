import CycladesPaxos
import CycladesTransport

/// What a receiver of snapshots needs of its host.
protocol SnapshotReceiverHost: AnyObject {
  var retired: RetiredMachines { get }
  func send(_ header: inout WireHeader, _ body: RawSpan, to peer: NodeID)
  /// Whether a peer is connected and has not timed out.
  func isReachable(_ peer: NodeID) -> Bool
  /// See `TransferProgress.isOverdue`.
  func isTransferOverdue(from peer: NodeID, askedAt: UInt64, quietMax: UInt64) -> Bool
  /// See `TransferProgress.noteAnswer`.
  func noteAnswer(from peer: NodeID, askedAt: UInt64)
  /// `nil` if the groups have no runs.
  var runSource: (any RunSource)? { get }
}

/// Gets the runs that a snapshot names, for one snapshot of each group at a time.
protocol RunSource: AnyObject {
  /// Fetches those that the data folder lacks.
  func obtain(
    _ runs: [NamedRun], of group: Int, from peer: NodeID,
    _ done: @escaping (Result<[NamedRun], ReplicationError>) -> Void)
  func cancelObtaining(of group: Int)
  func isStalled(_ group: Int) -> Bool
}

/// Pulls one snapshot or run from a peer frame by frame, writes the frames to a file, and restores the
/// state from them as they arrive.
///
/// A `PullWindow` of frames is requested ahead. They may arrive in any order, because the source reads
/// them from disk. Missing ones are requested again, also after a partition. The replica keeps its old
/// state until the new one is complete and durable. Without a machine it writes only the file, for a
/// `SnapshotLoader`.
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
  /// Set once the snapshot itself has arrived.
  private weak var runSource: (any RunSource)?
  private var runs: [NamedRun] = []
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
  /// By index: when the frames that have not arrived were requested.
  private var askedAt: [Int: UInt64] = [:]
  private var window = PullWindow()
  /// The memory for the frames that are requested ahead.
  var bytesAheadMax = 0
  /// Since when the requested frames have been overdue.
  private var stalledSince: UInt64?
  /// Since when another peer has been offering a snapshot during that time.
  private var rivalSince: UInt64?

  /// Backpressure: no more frames are requested while this many bytes wait for the disk.
  private static let backlogMax: Int = 2 << 20
  private static let retryTimeout: UInt64 = 500_000_000
  /// How long a transfer waits for its source, and how long while there is another.
  static let abortTimeout: UInt64 = 60_000_000_000
  private static let switchTimeout: UInt64 = 2_000_000_000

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
    file = try FrameFile(
      SnapshotFormat.name(id), folder: folder, reactor: reactor,
      owner: self)
    ask(now)
  }

  /// Cancels the transfer and deletes its file.
  func cancel() {
    file.discard()
    isCancelled = true
    runSource?.cancelObtaining(of: Int(id.group))
    if !isDecoding, let assembly { host.retired.add(assembly.machine) }
  }

  /// The state is complete, and is being decoded or made durable.
  private var isComplete = false

  /// Takes a verified frame; false if it is one that has arrived before.
  func received(_ header: WireHeader, _ frame: Bytes, now: UInt64) -> Bool {
    guard SnapshotID(header) == id, header.token < UInt64(next + PullWindow.counts.upperBound)
    else { return true }
    let index = Int(header.token)
    guard index >= next, waiting[index] == nil, !isComplete else { return false }
    waiting[index] = (header, frame)
    stalledSince = nil
    rivalSince = nil
    if let time = askedAt.removeValue(forKey: index) {
      window.noteFrame(byteCount: frame.byteCount, latency: now - time)
      host.noteAnswer(from: source, askedAt: time)
    }
    return true
  }

  /// Whether the requested frames are overdue.
  var isStalled: Bool { runSource?.isStalled(Int(id.group)) ?? (stalledSince != nil) }

  /// Notes that a peer offers another snapshot, and returns whether to take that instead.
  func givesWay(to peer: NodeID, now: UInt64) -> Bool {
    guard isStalled else {
      rivalSince = nil
      return false
    }
    // The source offers another only if it has deleted this one.
    if peer == source { return true }
    // After a partition, the source may return a moment later than the others.
    let since = rivalSince ?? now
    rivalSince = since
    return now - since >= Self.switchTimeout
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
      obtainRuns()
    }
  }

  /// The snapshot gets its name only when its runs are durable.
  private func obtainRuns() {
    guard let wanted = state?.head.runs, !wanted.isEmpty else { return file.finish() }
    guard let runSource = host.runSource else { return fail("it is of an app's actors") }
    self.runSource = runSource
    runSource.obtain(wanted, of: Int(id.group), from: source) { [self] result in
      self.runSource = nil
      do throws(ReplicationError) {
        runs = try result.get()
        try state?.install(runs)
        file.finish()
      } catch {
        fail(error.message)
      }
    }
  }

  private func ask(_ now: UInt64) {
    guard file.backlog < Self.backlogMax else { return }
    asked = max(asked, next)
    while asked < frameCount && asked < next + window.count(within: bytesAheadMax) {
      if waiting[asked] == nil {
        var header = id.header(.snapshotPull, index: asked, cluster: cluster, node: node)
        host.send(&header, RawSpan(), to: source)
        askedAt[asked] = now
      }
      asked += 1
    }
  }

  /// Requests overdue frames again, and fails after a long time without progress.
  func tick(_ now: UInt64) {
    if isComplete { return }
    if let time = askedAt[next],
      host.isTransferOverdue(from: source, askedAt: time, quietMax: Self.retryTimeout)
    {
      let since = stalledSince ?? now
      stalledSince = since
      if now - since > Self.abortTimeout { return fail("timed out waiting for the peer") }
      // A source that is paused would answer every repetition.
      guard host.isReachable(source) else { return }
      window.noteTimeout()
      asked = next
    }
    ask(now)
  }

  private func fail(_ reason: String) {
    cancel()
    ended(.failed(reason))
  }

  func drained(_ file: FrameFile) { ask(reactor.now.nanoseconds) }

  func finished(_ file: FrameFile) {
    ended(
      .complete(state, StoredSnapshot(id: id, path: file.path, offsets: file.offsets, runs: runs)))
  }

  func failed(_ file: FrameFile, _ error: ReplicationError) { fail(error.message) }
}
