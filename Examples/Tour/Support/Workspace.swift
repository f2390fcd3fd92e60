import Foundation
import Synchronization

/// The tour's temporary folder and child processes, which also go after an error or a signal.
final class Workspace: Sendable {
  let folder = FileManager.default.temporaryDirectory.path + "/cyclades-tour-\(UUID())"
  private let nodes = Mutex<[Int: Process]>([:])
  private let signalSources = Mutex<[any DispatchSourceSignal]>([])

  init() throws {
    signal(SIGPIPE, SIG_IGN)
    for number in [SIGINT, SIGTERM, SIGHUP] {
      signal(number, SIG_IGN)
      signalSources.withLock {
        let source = DispatchSource.makeSignalSource(signal: number)
        source.setEventHandler { self.abort("interrupted", status: 128 + number) }
        // A signal is lost until another thread has registered its source.
        let registered = DispatchSemaphore(value: 0)
        source.setRegistrationHandler { registered.signal() }
        source.activate()
        registered.wait()
        $0.append(source)
      }
    }
    try nodes.withLock { _ in
      do {
        try FileManager.default.createDirectory(
          atPath: folder, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700]
        )
      } catch {
        throw Failure("cannot create \(folder). Set TMPDIR to a writable folder")
      }
    }
  }

  /// Starts this program as a node. If that ends by itself, so does the tour.
  func start(node: Int, environment: [String: String]) throws {
    // Settings that the user has exported for another cluster must not apply.
    let inherited = ProcessInfo.processInfo.environment.filter {
      !$0.key.hasPrefix("CYCLADES_") || $0.key == "CYCLADES_IO"
    }
    let process = Process()
    process.executableURL = Bundle.main.executableURL
    process.arguments = ["--bank-node"]
    process.environment = inherited.merging(environment) { $1 }
    process.standardInput = Pipe()
    process.terminationHandler = { process in
      guard self.nodes.withLock({ $0.removeValue(forKey: node) }) != nil else { return }
      self.abort("error: node \(node) ended with status \(process.terminationStatus)", status: 1)
    }
    try nodes.withLock {
      do { try process.run() } catch {
        throw Failure("cannot start node \(node). Check `ulimit -n` and `ulimit -u`: \(error)")
      }
      $0[node] = process
    }
  }

  /// For a node: its standard input ends with the tour, even if that is killed.
  static func exitWithParent() {
    Thread.detachNewThread {
      _ = readLine()
      _exit(1)
    }
  }

  func kill(node: Int) {
    nodes.withLock { if let process = $0.removeValue(forKey: node) { Self.kill(process) } }
  }

  func remove() { nodes.withLock { remove(&$0) } }

  /// Exits with the lock held, so that no other thread starts a node or reports what follows.
  private func abort(_ message: String, status: Int32) {
    nodes.withLock {
      remove(&$0)
      say(message, to: .standardError)
      _exit(status)
    }
  }

  private func remove(_ nodes: inout [Int: Process]) {
    while let (_, process) = nodes.popFirst() { Self.kill(process) }
    // An interrupted job may still add files.
    for _ in 1...10 where FileManager.default.fileExists(atPath: folder) {
      try? FileManager.default.removeItem(atPath: folder)
    }
  }

  private static func kill(_ process: Process) {
    Glibc.kill(process.processIdentifier, SIGKILL)
    while process.isRunning { Thread.sleep(forTimeInterval: 0.005) }
  }
}
