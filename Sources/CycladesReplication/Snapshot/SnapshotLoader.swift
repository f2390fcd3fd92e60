import CycladesPaxos
import CycladesTransport
import Glibc

/// Frees a replica's old state, and then restores a stored snapshot, a part per loop iteration.
final class SnapshotLoader: FileCompletion {
  typealias End = Result<SnapshotAssembly.State, ReplicationError>

  private var old: (any StateMachine)?
  private var assembly: SnapshotAssembly
  private let snapshot: StoredSnapshot
  private let descriptor: Int32
  private let cluster: UInt64
  private let reactor: Reactor
  private let retired: RetiredMachines
  /// `nil` once it has ended or was cancelled.
  private var ended: ((End) -> Void)?

  /// About how much is read and restored at a time.
  private static let stepBytes = 192 << 10

  init(
    _ snapshot: StoredSnapshot, into machine: any StateMachine, cluster: UInt64, reactor: Reactor,
    retired: RetiredMachines
  ) throws(ReplicationError) {
    descriptor = try Files.open(snapshot.path, O_RDONLY)
    assembly = SnapshotAssembly(snapshot.id, machine)
    self.snapshot = snapshot
    self.cluster = cluster
    self.reactor = reactor
    self.retired = retired
  }

  deinit { Files.close(descriptor) }

  func start(freeing old: any StateMachine, _ ended: @escaping (End) -> Void) {
    self.old = old
    self.ended = ended
    free()
  }

  func cancel() {
    guard ended.take() != nil else { return }
    retired.add(old.take() ?? assembly.machine)
  }

  private func free() {
    guard ended != nil else { return }
    if old?.dismantle() == true {
      reactor.schedule(after: .zero) { [weak self] in self?.free() }
    } else {
      old = nil
      read()
    }
  }

  private func read() {
    let offsets = snapshot.offsets[assembly.next...]
    let start = offsets.first!
    let end = offsets.first { $0 - start >= Self.stepBytes } ?? offsets.last!
    guard end > start else { return failAsCorrupt() }
    reactor.read(end - start, from: descriptor, at: Int64(start), completion: self, token: 0)
  }

  func completed(_ token: UInt64, result: Int) {
    fail(Files.failure("read", snapshot.path, Int32(-result)))
  }

  func completed(_ token: UInt64, bytes: Bytes) {
    guard ended != nil else { return }
    let base = snapshot.offsets[assembly.next]
    // Cached, the file would count against a container's memory.
    Files.evictPages(descriptor, in: max(0, base - Self.stepBytes)..<base + bytes.byteCount)
    var start = 0
    repeat {
      let end = snapshot.offsets[assembly.next + 1] - base
      guard end <= bytes.byteCount else { return failAsCorrupt() }
      let frame = bytes.span.extracting(start..<end)
      guard let header = try? WireHeader(verifying: frame, cluster: cluster) else {
        return failAsCorrupt()
      }
      do throws(ReplicationError) {
        switch try assembly.take(header, frame.extracting(droppingFirst: WireHeader.byteCount)) {
        case nil: return failAsCorrupt()
        case .complete(let state): return ended.take()?(.success(state)) ?? ()
        case .more: start = end
        }
      } catch {
        return fail(error)
      }
    } while start < bytes.byteCount
    read()
  }

  private func failAsCorrupt() { fail(ReplicationError(.ioFailed, "\(snapshot.path) is corrupt")) }

  private func fail(_ error: ReplicationError) {
    let ended = ended
    cancel()
    ended?(.failure(error))
  }
}
