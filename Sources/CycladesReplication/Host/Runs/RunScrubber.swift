import CycladesPaxos
import CycladesTransport
import Glibc

/// Verifies the frames of a run's file as the disk has them, and then its parity. It blocks.
struct RunCheck: Sendable {
  private let id: SnapshotID
  private let path: String
  private let cluster: UInt64
  private let offsets: [Int]
  private var next = 0
  private var parity = FileParity()

  init(_ id: SnapshotID, _ info: RunInfo, path: String, cluster: UInt64) {
    self.id = id
    self.path = path
    self.cluster = cluster
    offsets = RunFormat.frameOffsets(byteCount: info.byteCount)
  }

  var isFinished: Bool { next == offsets.count - 1 }

  /// Reads about so many further bytes; false if they are damaged. Without a free descriptor it reads none.
  mutating func step(byteCount: Int) -> Bool {
    let descriptor: Int32
    do { descriptor = try Files.open(path, O_RDONLY) } catch {
      return Files.isOutOfResources(error)
    }
    defer { Files.close(descriptor) }
    let start = offsets[next]
    while !isFinished, offsets[next] - start < byteCount {
      let range = offsets[next]..<offsets[next + 1]
      Files.evictPages(descriptor, in: range)
      guard let frame = try? Files.read(descriptor, path, at: range.lowerBound, count: range.count),
        let header = try? WireHeader(verifying: frame.rawSpan, cluster: cluster),
        SnapshotID(header) == id, header.token == UInt64(next)
      else { return false }
      parity.add(frame.rawSpan)
      next += 1
    }
    // The rows are intact, so a failure here costs only the next repair.
    if isFinished { _ = try? parity.renew(path, in: String(path[..<path.lastIndex(of: "/")!])) }
    return true
  }
}

/// Reads all runs at 16 MiB a second, once in six hours, so that damage is found while it can be
/// repaired.
final class RunScrubber {
  private unowned let store: RunStore
  private unowned let host: ReplicaHost
  private var queue: [SnapshotID] = []
  private var current: (run: Run, check: RunCheck)?
  private var isBusy = false
  private var stepAt: UInt64 = 0
  private var roundAt: UInt64
  private let roundInterval: UInt64

  private static let stepInterval: UInt64 = 250_000_000
  private static let stepBytes = 4 << 20

  init(_ store: RunStore, _ host: ReplicaHost) {
    self.store = store
    self.host = host
    roundInterval = Knobs.current.runScrubSeconds * 1_000_000_000
    // Not at the start, when the caches are cold.
    roundAt = host.now + roundInterval / 32
  }

  /// Begins the next round early. A disk with one damaged run may have more, which peers can still repair.
  func hurry() { roundAt = min(roundAt, host.now) }

  func tick(_ now: UInt64) {
    guard !isBusy, now >= stepAt else { return }
    if current == nil, queue.isEmpty, now >= roundAt {
      roundAt = now + roundInterval
      // A node that restarts often must not always read the same ones.
      let ids = store.ids()
      let first = Int(host.reactor.random() % UInt64(ids.count + 1))
      queue = Array(ids[first...] + ids[..<first])
    }
    while current == nil, let id = queue.popLast() {
      current = store.intactRun(id).map {
        ($0, RunCheck(id, $0.info, path: host.folder.path(of: id), cluster: host.cluster))
      }
    }
    guard let (run, check) = current.take() else { return }
    isBusy = true
    stepAt = now + Self.stepInterval
    host.reactor.offload("scrub") { () -> RunCheck? in
      var check = check
      return check.step(byteCount: Self.stepBytes) ? check : nil
    } done: { [weak self] check in
      self?.isBusy = false
      guard let check else { return _ = run.fail("a frame has a wrong checksum") }
      if !check.isFinished { self?.current = (run, check) }
    }
  }
}
