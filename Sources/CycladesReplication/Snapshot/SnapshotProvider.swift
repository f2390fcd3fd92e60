import CycladesPaxos
import CycladesTransport
import Glibc
import Logging

/// Sends peers the frames of stored snapshots that they ask for.
///
/// They are read through the reactor, which waits for no disk. What has rotted is mended with the
/// file's parity, on a thread of its own, since all of the file has to be read for that; when it is
/// impossible it is not passed on, and another peer may have it.
final class SnapshotProvider: FileCompletion {
  private struct Reading {
    var snapshot: StoredSnapshot
    var place: Int
    var peer: NodeID
    var descriptor: Int32
    var isMended: Bool
  }

  private unowned let host: any SnapshotsHost
  /// What is under way. Beyond a bound nothing is read: a peer asks again for what does not come.
  private var readings: [UInt64: Reading] = [:]
  private var lastToken: UInt64 = 0
  /// The files that are being mended.
  private var mending: Set<String> = []

  private static let readingsMax = 128

  init(host: any SnapshotsHost) { self.host = host }

  deinit { for reading in readings.values { Files.close(reading.descriptor) } }

  /// Sends a peer one frame of a snapshot, which may be replaced meanwhile.
  func provide(
    _ place: Int, of snapshot: StoredSnapshot, to peer: NodeID, isMended: Bool = false
  ) {
    guard readings.count < Self.readingsMax else { return }
    do {
      let descriptor = try Files.open(snapshot.path, O_RDONLY)
      read(
        Reading(
          snapshot: snapshot, place: place, peer: peer, descriptor: descriptor, isMended: isMended))
    } catch {
      warn(snapshot, peer, error)
    }
  }

  private func read(_ reading: Reading) {
    lastToken += 1
    readings[lastToken] = reading
    let offsets = reading.snapshot.offsets
    host.reactor.read(
      offsets[reading.place + 1] - offsets[reading.place], from: reading.descriptor,
      at: Int64(offsets[reading.place]), completion: self, token: lastToken)
  }

  func completed(_ token: UInt64, result: Int) {
    guard let reading = readings.removeValue(forKey: token) else { return }
    Files.close(reading.descriptor)
    let path = reading.snapshot.path
    warn(reading.snapshot, reading.peer, Files.failure("read", path, Int32(-result)))
  }

  func completed(_ token: UInt64, bytes: Bytes) {
    guard let reading = readings.removeValue(forKey: token) else { return }
    Files.close(reading.descriptor)
    // The verdict may have come while the frame was read.
    guard host.mayShare(reading.snapshot) else { return }
    if (try? WireHeader(verifying: bytes.span, cluster: host.cluster)) != nil {
      host.send(bytes, to: reading.peer)
    } else if reading.isMended {
      warnOfDamage(reading)
    } else {
      mend(reading)
    }
  }

  /// Has a file mended, and then read again. What else is asked for of it meanwhile will be asked for again.
  private func mend(_ reading: Reading) {
    let path = reading.snapshot.path
    guard mending.insert(path).inserted else { return }
    let mend: @Sendable () -> Result<Bool, ReplicationError> = {
      Result { () throws(ReplicationError) in try FileParity.repair(path) }
    }
    let receiver = Receiver { [weak self] in self?.mended(reading, $0) }
    let isStarted =
      !host.reactor.isSimulated
      && startThread(name: "files") { [mailbox = host.reactor.mailbox] in
        let result = mend()
        mailbox.post { _ in receiver.take()?(result) }
      }
    if !isStarted { mended(reading, mend()) }
  }

  private func mended(_ reading: Reading, _ result: Result<Bool, ReplicationError>) {
    mending.remove(reading.snapshot.path)
    switch result {
    case .success(true):
      provide(reading.place, of: reading.snapshot, to: reading.peer, isMended: true)
    case .success(false): warnOfDamage(reading)
    case .failure(let error): warn(reading.snapshot, reading.peer, error)
    }
  }

  private func warnOfDamage(_ reading: Reading) {
    let error = ReplicationError(.ioFailed, "\(reading.snapshot.path) is damaged")
    warn(reading.snapshot, reading.peer, error)
  }

  private func warn(_ snapshot: StoredSnapshot, _ peer: NodeID, _ error: ReplicationError) {
    host.logger.warning(
      "cannot serve a snapshot",
      metadata: ["group": "\(snapshot.id.group)", "peer": "\(peer)", "error": "\(error)"])
  }
}
