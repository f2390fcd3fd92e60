import CycladesPaxos
import CycladesTransport

/// Sends runs to peers and fetches them, with the frames and the flow control of snapshots.
final class RunTransfers: RunSource {
  /// The runs that a group gets from one peer, one after another.
  private final class Fetch {
    let wanted: [RunInfo]
    let peer: NodeID
    let done: (Result<[Run], ReplicationError>) -> Void
    var runs: [Run] = []
    var isRepair = false
    /// The file that is arriving, or whose index is being read.
    var current: SnapshotID?
    var receiver: SnapshotReceiver?

    init(
      _ wanted: [RunInfo], from peer: NodeID,
      _ done: @escaping (Result<[Run], ReplicationError>) -> Void
    ) {
      self.wanted = wanted
      self.peer = peer
      self.done = done
    }
  }

  private unowned let store: RunStore
  private unowned let host: ReplicaHost
  private var fetches: [Int: Fetch] = [:]
  /// Runs that a peer is pulling, and those of a fetch that the next one may need again.
  private var pinned: [SnapshotID: (file: StoredSnapshot, until: UInt64)] = [:]

  private static let bytesAheadMax = 8 << 20

  init(_ store: RunStore, _ host: ReplicaHost) {
    self.store = store
    self.host = host
  }

  func stop() { for group in fetches.keys { cancelObtaining(of: group) } }

  func isFetching(_ id: SnapshotID) -> Bool { fetches[Int(id.group)]?.current == id }

  func isStalled(_ group: Int) -> Bool { fetches[group]?.receiver?.isStalled == true }

  /// A repair whose source has fallen silent may be begun again with another.
  func mayRepair(_ group: Int) -> Bool {
    fetches[group].map { $0.isRepair && isStalled(group) } ?? true
  }

  func tick(_ now: UInt64) {
    if !pinned.isEmpty { pinned = pinned.filter { now < $0.value.until } }
    for (group, fetch) in fetches.sorted(by: { $0.key < $1.key }) {
      if fetch.current == nil { advance(fetch, of: group) }
      fetch.receiver?.bytesAheadMax = Self.bytesAheadMax / max(1, fetches.count)
      fetch.receiver?.tick(now)
    }
  }

  @discardableResult
  private func pin(_ run: Run, _ id: SnapshotID, for nanoseconds: UInt64) -> StoredSnapshot {
    let file =
      pinned[id]?.file
      ?? StoredSnapshot(
        id: id, path: host.folder.path(of: id),
        offsets: RunFormat.frameOffsets(byteCount: run.info.byteCount), runs: [run])
    pinned[id] = (file, host.now + nanoseconds)
    return file
  }

  func received(_ header: WireHeader, _ frame: Bytes, from peer: NodeID) {
    let (id, group) = (SnapshotID(header), Int(header.group))
    switch header.kind {
    case .snapshotPull where id.isAny: offer(runWithSeal: id.lastSeal!, of: group, to: peer)
    case .snapshotPull: serve(header.token, of: id, to: peer)
    case .snapshotOffer:
      var input = ByteReader(frame.span, at: min(frame.byteCount, WireHeader.byteCount))
      if let info = RunInfo(from: &input) { store.repairs.consider(info, of: group, from: peer) }
    default:
      guard let fetch = fetches[group], let receiver = fetch.receiver else { return }
      _ = receiver.received(header, frame, now: host.now)
      while fetch.receiver === receiver, receiver.canBuild { receiver.build(now: host.now) }
    }
  }

  // MARK: Serving

  private func offer(runWithSeal seal: UInt64, of group: Int, to peer: NodeID) {
    guard let run = host.member(group)?.runMachine?.runs.all.first(where: { $0.info.last >= seal }),
      run.path != nil, run.health == .intact
    else { return }
    let id = SnapshotID(run: run.info, of: group)
    pin(run, id, for: Self.lingerTime)
    var body = Reply()
    run.info.append(to: &body)
    var header = id.header(
      .snapshotOffer, index: 0, cluster: host.cluster, node: host.node,
      bodyByteCount: body.byteCount)
    host.send(&header, body.bytes.rawSpan, to: peer)
  }

  /// How long a run is kept after its offer or its last frame.
  private static let lingerTime: UInt64 = 5_000_000_000

  private func serve(_ index: UInt64, of id: SnapshotID, to peer: NodeID) {
    // The peer then changes to the current snapshot.
    guard let run = store.intactRun(id) else {
      return host.snapshots.offer(Int(id.group), to: peer)
    }
    let file = pin(run, id, for: SnapshotReceiver.abortTimeout)
    guard index < file.frameCount else { return }
    if index + 1 == file.frameCount { pin(run, id, for: Self.lingerTime) }
    host.snapshots.provide(Int(index), ofRun: file, to: peer)
  }

  // MARK: Fetching

  func obtain(
    _ runs: [RunInfo], of group: Int, from peer: NodeID,
    _ done: @escaping (Result<[Run], ReplicationError>) -> Void
  ) {
    cancelObtaining(of: group)
    let fetch = Fetch(runs, from: peer, done)
    fetches[group] = fetch
    advance(fetch, of: group)
  }

  func repair(with run: RunInfo, of group: Int, from peer: NodeID, _ done: @escaping (Run) -> Void)
  {
    obtain([run], of: group, from: peer) { (try? $0.get().first).map(done) }
    fetches[group]?.isRepair = true
  }

  func cancelObtaining(of group: Int) {
    guard let fetch = fetches.removeValue(forKey: group) else { return }
    fetch.receiver.take()?.cancel()
    for run in fetch.runs {
      pin(run, SnapshotID(run: run.info, of: group), for: SnapshotReceiver.abortTimeout)
    }
  }

  private func advance(_ fetch: Fetch, of group: Int) {
    for info in fetch.wanted.dropFirst(fetch.runs.count) {
      let id = SnapshotID(run: info, of: group)
      guard let run = store.intactRun(id) else {
        // If this node is building the same run, the next tick finds it.
        if !store.isWriting(id) { pull(info, id, fetch) }
        return
      }
      fetch.runs.append(run)
    }
    fetches[group] = nil
    fetch.done(.success(fetch.runs))
  }

  private func pull(_ info: RunInfo, _ id: SnapshotID, _ fetch: Fetch) {
    var offer = id.header(.snapshotOffer, index: 0, cluster: host.cluster, node: fetch.peer)
    offer.count = UInt32(RunFormat.frameOffsets(byteCount: info.byteCount).count - 1)
    fetch.current = id
    do {
      fetch.receiver = try SnapshotReceiver(
        offer, from: fetch.peer, into: nil, now: host.now, node: host.node, cluster: host.cluster,
        folder: host.folder, reactor: host.reactor, host: host
      ) { [unowned self, unowned fetch] end in
        fetch.receiver = nil
        switch end {
        case .failed(let reason): fail(fetch, of: Int(id.group), reason)
        case .complete(_, let file): open(info, file, fetch)
        }
      }
    } catch {
      fail(fetch, of: Int(id.group), error.message)
    }
  }

  private func open(_ info: RunInfo, _ file: StoredSnapshot, _ fetch: Fetch) {
    let (group, path) = (Int(file.id.group), file.path)
    host.reactor.offload("runs") {
      Run.readIndex(of: info, at: path)
    } done: { [weak self] index in
      guard let self, !host.isStopping else { return }
      let run = Run(info)
      store.add(run, of: group, index: index)
      guard fetches[group] === fetch else { return }
      guard index != nil else { return fail(fetch, of: group, "\(path) has a damaged index") }
      fetch.runs.append(run)
      fetch.current = nil
      advance(fetch, of: group)
    }
  }

  private func fail(_ fetch: Fetch, of group: Int, _ reason: String) {
    cancelObtaining(of: group)
    fetch.done(.failure(ReplicationError(.ioFailed, reason)))
  }
}
