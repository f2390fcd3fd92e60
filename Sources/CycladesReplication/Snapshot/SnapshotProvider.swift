import CycladesPaxos
import CycladesTransport
internal import DequeModule
import Glibc
import Logging

/// What a `SnapshotProvider` needs of its host.
protocol SnapshotProviderHost: AnyObject {
  var cluster: UInt64 { get }
  var reactor: Reactor { get }
  var logger: Logger { get }
  func transfer(_ frame: Bytes, to peer: NodeID)
  /// Whether peers may have a snapshot: not if its state may have diverged.
  func mayShare(_ snapshot: StoredSnapshot) -> Bool
}

/// Sends peers the frames of stored snapshots that they request.
///
/// Frames are read asynchronously through the reactor. A corrupt one is repaired from the file's
/// parity on another thread, because that reads the whole file. If the repair fails the frame is
/// not sent, and the peer may get a snapshot elsewhere.
final class SnapshotProvider: FileCompletion {
  private struct Reading {
    var snapshot: StoredSnapshot
    var index: Int
    var peer: NodeID
    var descriptor: Int32
    var isRepaired: Bool
  }

  private unowned let host: any SnapshotProviderHost
  private var readings: [UInt64: Reading] = [:]
  /// The requests that wait for one of those reads to end. Further ones are dropped, and repeated.
  private var queue: Deque<(index: Int, snapshot: StoredSnapshot, peer: NodeID)> = []
  private var lastToken: UInt64 = 0
  /// The files that are being repaired.
  private var repairing: Set<String> = []

  private static let readingsMax = 32
  private static let queueMax = 4096

  init(host: any SnapshotProviderHost) { self.host = host }

  deinit { for reading in readings.values { Files.close(reading.descriptor) } }

  /// Sends a peer one frame of a snapshot, which may be replaced meanwhile.
  func provide(
    _ index: Int, of snapshot: StoredSnapshot, to peer: NodeID, isRepaired: Bool = false
  ) {
    guard readings.count < Self.readingsMax || isRepaired else {
      if queue.count < Self.queueMax { queue.append((index, snapshot, peer)) }
      return
    }
    do {
      let descriptor = try Files.open(snapshot.path, O_RDONLY)
      read(
        Reading(
          snapshot: snapshot, index: index, peer: peer, descriptor: descriptor,
          isRepaired: isRepaired))
    } catch {
      warn(snapshot, peer, error)
    }
  }

  /// Drops the requests that wait.
  func stop() { queue = [] }

  private func close(_ reading: Reading) {
    Files.close(reading.descriptor)
    while readings.count < Self.readingsMax, let next = queue.popFirst() {
      provide(next.index, of: next.snapshot, to: next.peer)
    }
  }

  private func read(_ reading: Reading) {
    lastToken += 1
    readings[lastToken] = reading
    let offsets = reading.snapshot.offsets
    host.reactor.read(
      offsets[reading.index + 1] - offsets[reading.index], from: reading.descriptor,
      at: Int64(offsets[reading.index]), completion: self, token: lastToken)
  }

  func completed(_ token: UInt64, result: Int) {
    guard let reading = readings.removeValue(forKey: token) else { return }
    close(reading)
    let path = reading.snapshot.path
    warn(reading.snapshot, reading.peer, Files.failure("read", path, Int32(-result)))
  }

  func completed(_ token: UInt64, bytes: Bytes) {
    guard let reading = readings.removeValue(forKey: token) else { return }
    close(reading)
    // An audit may have found divergence while the frame was read.
    guard host.mayShare(reading.snapshot) else { return }
    if (try? WireHeader(verifying: bytes.span, cluster: host.cluster)) != nil {
      host.transfer(bytes, to: reading.peer)
    } else if reading.isRepaired {
      warnOfDamage(reading)
    } else {
      repair(reading)
    }
  }

  /// Repairs a file and reads the frame again. Other requests that hit the damage meanwhile are
  /// dropped, and repeated by the peer.
  private func repair(_ reading: Reading) {
    let path = reading.snapshot.path
    guard repairing.insert(path).inserted else { return }
    host.reactor.offload("files") {
      Result { () throws(ReplicationError) in try FileParity.repair(path) }
    } done: { [weak self] in
      self?.repaired(reading, $0)
    }
  }

  private func repaired(_ reading: Reading, _ result: Result<Bool, ReplicationError>) {
    repairing.remove(reading.snapshot.path)
    switch result {
    case .success(true):
      provide(reading.index, of: reading.snapshot, to: reading.peer, isRepaired: true)
    case .success(false): warnOfDamage(reading)
    case .failure(let error): warn(reading.snapshot, reading.peer, error)
    }
  }

  private func warnOfDamage(_ reading: Reading) {
    let error = ReplicationError(.ioFailed, "\(reading.snapshot.path) is corrupt beyond repair")
    warn(reading.snapshot, reading.peer, error)
  }

  private func warn(_ snapshot: StoredSnapshot, _ peer: NodeID, _ error: ReplicationError) {
    if snapshot.id.lastSeal != nil { snapshot.runs.first?.run.fail(error) }
    host.logger.warning(
      "cannot send a snapshot to a peer",
      metadata: ["group": "\(snapshot.id.group)", "peer": "\(peer)", "error": "\(error)"])
  }
}
