import CycladesPaxos
import CycladesTransport

/// Sends runs to peers and fetches them, with the frames and the flow control of snapshots.
final class RunTransfers: RunSource {
  /// Each has one fetch at a time.
  private enum Purpose: Hashable, Comparable {
    case snapshot(group: Int)
    case repair(shard: Int)
  }

  /// The runs that come from one peer, one after another.
  private final class Fetch {
    let purpose: Purpose
    let group: UInt32
    let wanted: [NamedRun]
    let peer: NodeID
    let done: (Result<[NamedRun], ReplicationError>) -> Void
    var runs: [NamedRun] = []
    /// The file that is arriving, or whose index is being read.
    var current: SnapshotID?
    var receiver: SnapshotReceiver?

    init(
      _ wanted: [NamedRun], for purpose: Purpose, from peer: NodeID,
      _ done: @escaping (Result<[NamedRun], ReplicationError>) -> Void
    ) {
      self.purpose = purpose
      switch purpose {
      case .snapshot(let number), .repair(let number): group = UInt32(number)
      }
      self.wanted = wanted
      self.peer = peer
      self.done = done
    }

    func add(_ run: Run) { runs.append(NamedRun(shard: wanted[runs.count].shard, run: run)) }
  }

  private unowned let store: RunStore
  private unowned let host: ReplicaHost
  private var fetches: [Purpose: Fetch] = [:]
  /// Runs that a peer is pulling, and those of a fetch that the next one may need again.
  private var pinned: [SnapshotID: (file: StoredSnapshot, until: UInt64)] = [:]

  /// A little after a peer has last pulled a run that is lost.
  private(set) var lacksRunUntil: UInt64 = 0

  private static let bytesAheadMax = 8 << 20

  init(_ store: RunStore, _ host: ReplicaHost) {
    self.store = store
    self.host = host
  }

  func stop() { for purpose in fetches.keys { cancel(purpose) } }

  func isFetching(_ id: SnapshotID) -> Bool { fetches.values.contains { $0.current == id } }
  func isStalled(_ group: Int) -> Bool {
    guard let fetch = fetches[.snapshot(group: group)],
      let next = fetch.wanted.dropFirst(fetch.runs.count).first
    else { return false }
    // After a fork, another group may be fetching the run that this one waits for.
    let id = SnapshotID(next, in: fetch.group)
    return fetches.values.contains { $0.current == id && $0.receiver?.isStalled == true }
  }

  /// A repair whose source has fallen silent may be begun again with another.
  func mayRepair(_ shard: Int) -> Bool {
    let hasSnapshot = store.owners(of: shard).contains {
      fetches[.snapshot(group: $0.replica.index)] != nil
    }
    return !hasSnapshot
      && fetches[.repair(shard: shard)].map { $0.receiver?.isStalled == true } ?? true
  }

  func tick(_ now: UInt64) {
    if !pinned.isEmpty { pinned = pinned.filter { now < $0.value.until } }
    if fetches.isEmpty { return }
    for (purpose, fetch) in fetches.sorted(by: { $0.key < $1.key }) where fetches[purpose] === fetch
    {
      if fetch.current == nil { advance(fetch) }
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
        offsets: RunFormat.frameOffsets(byteCount: run.info.byteCount), runs: [NamedRun(run: run)])
    pinned[id] = (file, host.now + nanoseconds)
    return file
  }

  func received(_ header: WireHeader, _ frame: Bytes, from peer: NodeID) {
    let (id, shard) = (SnapshotID(header), Int(header.group))
    switch header.kind {
    case .snapshotPull where id.isAny: offer(runWithSeal: id.lastSeal!, of: shard, to: peer)
    case .snapshotPull: serve(header.token, of: id, to: peer)
    case .snapshotOffer:
      var input = ByteReader(frame.span, at: min(frame.byteCount, WireHeader.byteCount))
      if let info = RunInfo(from: &input) { store.repairs.consider(info, of: shard, from: peer) }
    default:
      guard let fetch = fetches.values.first(where: { $0.current == id }),
        let receiver = fetch.receiver
      else { return }
      _ = receiver.received(header, frame, now: host.now)
      while fetch.receiver === receiver, receiver.canBuild { receiver.build(now: host.now) }
    }
  }

  // MARK: Serving

  private func offer(runWithSeal seal: UInt64, of shard: Int, to peer: NodeID) {
    guard
      let run = store.owners(of: shard).first?.machine.runs.all.first(where: {
        $0.info.last >= seal
      }),
      run.path != nil, run.health == .intact
    else { return }
    let id = SnapshotID(run: run.info, of: shard)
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
    guard let run = store.intactRun(id) else {
      if store.runs(id).contains(where: { $0.health == .lost }) {
        lacksRunUntil = host.now + Self.lingerTime
      }
      // The peer then changes to the current snapshot.
      for replica in host.held.compactMap(host.member) where replica.index <= id.group {
        // A group that has forked may have had the shard when the peer began.
        let mayHaveNamedRun =
          replica.forking == nil
          ? replica.id == id.group : !replica.core.schedule.members(peer).isEmpty
        if mayHaveNamedRun { host.snapshots.offer(replica.index, to: peer) }
      }
      return
    }
    let file = pin(run, id, for: SnapshotReceiver.abortTimeout)
    guard index < file.frameCount else { return }
    if index + 1 == file.frameCount { pin(run, id, for: Self.lingerTime) }
    host.snapshots.provide(Int(index), ofRun: file, to: peer)
  }

  // MARK: Fetching

  func obtain(
    _ runs: [NamedRun], of group: Int, from peer: NodeID,
    _ done: @escaping (Result<[NamedRun], ReplicationError>) -> Void
  ) {
    for named in runs { cancel(.repair(shard: named.shard ?? group)) }
    begin(Fetch(runs, for: .snapshot(group: group), from: peer, done))
  }

  func repair(with run: RunInfo, of shard: Int, from peer: NodeID, _ done: @escaping (Run) -> Void)
  {
    begin(
      Fetch([NamedRun(run: Run(run))], for: .repair(shard: shard), from: peer) {
        (try? $0.get().first?.run).map(done)
      })
  }

  private func begin(_ fetch: Fetch) {
    cancel(fetch.purpose)
    fetches[fetch.purpose] = fetch
    advance(fetch)
  }

  func cancelObtaining(of group: Int) { cancel(.snapshot(group: group)) }

  private func cancel(_ purpose: Purpose) {
    guard let fetch = fetches.removeValue(forKey: purpose) else { return }
    fetch.receiver.take()?.cancel()
    for named in fetch.runs {
      pin(named.run, SnapshotID(named, in: fetch.group), for: SnapshotReceiver.abortTimeout)
    }
  }

  private func advance(_ fetch: Fetch) {
    for named in fetch.wanted.dropFirst(fetch.runs.count) {
      let id = SnapshotID(named, in: fetch.group)
      guard let run = store.intactRun(id) else {
        // If this node is building or fetching the same run, a later tick finds it.
        if !store.isWriting(id), !isFetching(id) { pull(named.run.info, id, fetch) }
        return
      }
      fetch.add(run)
    }
    fetches[fetch.purpose] = nil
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
        case .failed(let reason): fail(fetch, reason)
        case .complete(_, let file): open(info, file, fetch)
        }
      }
    } catch {
      fail(fetch, error.message)
    }
  }

  private func open(_ info: RunInfo, _ file: StoredSnapshot, _ fetch: Fetch) {
    let (shard, path) = (Int(file.id.group), file.path)
    host.reactor.offload("runs") {
      Run.readIndex(of: info, at: path)
    } done: { [weak self] index in
      guard let self, !host.isStopping else { return }
      let run = Run(info)
      store.add(run, of: shard, index: index)
      guard fetches[fetch.purpose] === fetch else { return }
      guard index != nil else { return fail(fetch, "\(path) has a damaged index") }
      fetch.add(run)
      fetch.current = nil
      advance(fetch)
    }
  }

  private func fail(_ fetch: Fetch, _ reason: String) {
    cancel(fetch.purpose)
    fetch.done(.failure(ReplicationError(.ioFailed, reason)))
  }
}
