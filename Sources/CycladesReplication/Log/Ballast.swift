import CycladesTransport
import Glibc

/// Disk space that is set aside in a file, for when something else has filled the disk.
///
/// Freeing space takes space: deletions are logged, and the log shrinks only after a snapshot. The
/// ballast is spent as files need it, so that the other program does not get it, and is refilled as
/// soon as there is room.
final class Ballast {
  /// Its size when it is full; 0 if the file system cannot preallocate.
  private(set) var capacity = 0
  private(set) var byteCount = 0
  /// Whether snapshots, too, should allocate before they write.
  var isDiskShort = false

  private let folder: String
  private let reactor: Reactor
  private var descriptor: Int32 = -1
  /// Whether the file has a name, and so keeps its space while the node is down.
  private var isKept = false

  static let name = "ballast"

  private static let simulatedDiskBytes = 1 << 40
  /// Spent beyond what an allocation lacks, for the file system's metadata.
  private static let marginBytes = 64 << 10

  /// - Parameter hostCount: The node's hosts, which share one ballast's worth of space.
  init(in folder: String, segmentBytes: Int, hostCount: Int, reactor: Reactor) {
    self.folder = folder
    self.reactor = reactor
    capacity = min(2 * segmentBytes, (disk?.total ?? 0) / 32) / hostCount
    if let kept = try? Files.open(path, O_WRONLY) {
      descriptor = kept
      isKept = true
      // At worst it is filled again.
      byteCount = (try? Files.size(kept, path)) ?? 0
      // A copy of the folder may have made it sparse.
      _ = reactor.allocate(0..<byteCount, of: kept)
    }
    _ = measure()
  }

  private var path: String { folder + "/" + Self.name }

  /// Moves it to a file that outlasts the process.
  func keep() {
    guard !isKept, !reactor.isSimulated, !isInUse, capacity > 0 else { return }
    isKept = true
    Files.close(exchange(&descriptor, with: -1))
    byteCount = 0
    _ = measure()
  }

  deinit { if descriptor >= 0 { Files.release(descriptor) } }

  /// Whether some of it is spent.
  var isInUse: Bool { byteCount < capacity }

  private var disk: (free: Int, total: Int)? {
    guard reactor.isSimulated else { return Files.space(in: folder) }
    return (reactor.simulatedFreeBytes ?? Self.simulatedDiskBytes, Self.simulatedDiskBytes)
  }

  /// Refills the ballast, and returns the size of the disk and the bytes that are free or in the ballast.
  func measure() -> (free: Int, total: Int)? {
    guard let disk else { return nil }
    let free = disk.free + byteCount
    if isInUse, disk.free > 0 { grow(to: min(capacity, free)) }
    // Under a quota, the file system reports space that cannot be allocated.
    return (isInUse ? byteCount : free, disk.total)
  }

  /// Takes back space that was just freed, before another program does.
  func refill() { if isInUse { _ = measure() } }

  private func grow(to size: Int) {
    do throws(ReplicationError) {

      if descriptor < 0 {
        descriptor = try Files.open(path, O_WRONLY | O_CREAT | O_TRUNC)
        if !isKept { try Files.remove(path) }
      }
      try Files.truncate(descriptor, path, to: size)
      let code = reactor.allocate(byteCount..<size, of: descriptor)
      guard code == 0 else {
        try Files.truncate(descriptor, path, to: byteCount)
        throw Files.failure("allocate", path, code)
      }
      byteCount = size
    } catch {
      if !Files.isOutOfSpace(error) { capacity = byteCount }
    }
  }

  /// Allocates a range of a file from the disk's free space alone; false if that is too little.
  func allocateIfFree(_ range: Range<Int>, of file: Int32) -> Bool {
    switch reactor.allocate(range, of: file) {
    case 0: true
    case ENOSPC, EDQUOT: false
    // The file system cannot preallocate, or has a fault that the write will report.
    default: disk.map { $0.total == 0 || $0.free >= range.count } ?? true
    }
  }

  /// Allocates a range of a file, from the ballast if need be. The last eighth is only for
  /// compaction, which gives more back.
  func allocate(_ range: Range<Int>, of file: Int32, isForCompaction: Bool) -> Bool {
    if allocateIfFree(range, of: file) { return true }
    guard byteCount - range.count >= (isForCompaction ? 0 : capacity / 8) else { return false }
    spend(range.count)
    defer { refill() }
    return allocateIfFree(range, of: file)
  }

  /// Runs `create`, and once more with some space from the ballast if the disk is full.
  func creatingFile<File>(
    _ create: () throws(ReplicationError) -> File
  ) throws(ReplicationError) -> File {
    do { return try create() } catch { guard Files.isOutOfSpace(error) else { throw error } }
    spend(4 * Self.marginBytes)
    defer { refill() }
    return try create()
  }

  private func spend(_ count: Int) {
    let rest = max(0, byteCount - count - Self.marginBytes)
    if rest == byteCount { return }
    Coverage.mark(.ballastSpent)
    reactor.free(tail: rest..<byteCount, of: descriptor)
    byteCount = rest
  }
}
