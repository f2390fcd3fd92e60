import CycladesReplication
import Dispatch
import Glibc
import Synchronization

/// The temporary folders that hold the simulated disks of runs.
package enum ScratchFolder {
  private static let open = Mutex<(paths: Set<String>, isAbandoned: Bool)>(([], false))
  /// Bounds the space and the file descriptors of all checks in a process.
  private static let places = DispatchSemaphore(value: 8)

  /// In memory if there is room, because starting a node syncs real files. A container's
  /// `/dev/shm` is often too small.
  private static let parent: String = {
    var disk = statvfs()
    if unsafe statvfs("/dev/shm", &disk) == 0, unsafe access("/dev/shm", W_OK) == 0,
      disk.f_bavail * disk.f_frsize >= 1 << 30
    {
      return "/dev/shm"
    }
    let named = unsafe getenv("TMPDIR").map { unsafe String(cString: $0) } ?? ""
    return named.isEmpty ? "/tmp" : named
  }()

  /// Calls `body` with the path of a new folder, and removes the folder afterwards. If it cannot be
  /// created, the first node reports why.
  package static func with<Value>(_ body: (String) throws -> Value) rethrows -> Value {
    places.wait()
    defer { places.signal() }
    let path =
      "\(parent)/cyclades-check-\(getpid())-\(String(UInt64.random(in: 0...(.max)), radix: 36))"
    open.withLock { _ = $0.paths.insert(path) }
    defer {
      try? Files.removeTree(path)
      open.withLock { _ = $0.paths.remove(path) }
    }
    return try body(path)
  }

  /// Removes the folders of all threads, because the process is about to end.
  static func abandonAll() {
    let paths = open.withLock {
      $0.isAbandoned = true
      return $0.paths
    }
    // A node that is starting would create its folder again.
    if !paths.isEmpty { usleep(100_000) }
    for path in paths { try? Files.removeTree(path) }
  }

  /// Blocks for good once the folders are abandoned. Call it before creating one.
  static func waitIfAbandoned() {
    while open.withLock({ $0.isAbandoned }) { pause() }
  }
}
