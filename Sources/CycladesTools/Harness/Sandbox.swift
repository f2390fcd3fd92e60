import CycladesMapReduce
import ArgumentParser
import CycladesTransport
import FoundationEssentials
import Glibc
import Synchronization

/// The child processes and the temporary folder of a demo or test run.
///
/// `clear` stops the processes and removes the folder; it runs at the end, after a failure, and on
/// Ctrl-C.
package final class Sandbox: Sendable {
  /// The temporary folder of the run.
  let folder: String
  /// Reactors per node.
  let reactors: Int
  private let program: String
  private let keepsFolder: Bool
  private let children = Mutex<[ChildProcess]>([])
  private let isInterrupted = Atomic<Bool>(false)

  init(keepsFolder: Bool, reactors: Int = 1, program: String = thisProgram) throws {
    self.program = program
    self.reactors = reactors
    self.keepsFolder = keepsFolder
    let parent = FileManager.default.temporaryDirectory.path
    folder = "\(parent)/cyclades-\(getpid())-\(monotonicNanoseconds() % 1_000_000)"
    do {
      try FileManager.default.createDirectory(
        atPath: folder, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
    } catch {
      throw CommandFailure("cannot create the folder \(folder). Set TMPDIR to a writable folder")
    }
    onInterruption { [self] number in
      isInterrupted.store(true, ordering: .sequentiallyConsistent)
      clearAway()
      writeAll("\ncyclades: interrupted; all child processes were stopped\n", to: STDERR_FILENO)
      _exit(128 + number)
    }
  }

  /// Starts `cyclades`, with its output appended to a file.
  func start(_ arguments: [String], output: String) throws -> ChildProcess {
    let child = try children.withLock { children -> ChildProcess? in
      if isInterrupted.load(ordering: .sequentiallyConsistent) { return nil }
      children.append(try ChildProcess.start(arguments, output: output, program: program))
      return children.last
    }
    if let child { return child }
    blockIfInterrupted()
    throw CommandFailure("interrupted")
  }

  /// How a child exited; `nil` while it runs.
  func poll(_ child: ChildProcess) -> ChildProcess.Termination? {
    blockIfInterrupted()
    return reapNow(child)
  }

  /// Waits for a child to exit, and kills it after `limit`.
  @discardableResult
  func reap(_ child: ChildProcess, within limit: Duration) -> ChildProcess.Termination {
    let termination = awaitEnd(child, limit)
    blockIfInterrupted()
    return termination
  }

  /// Stops every child and removes the folder. After an interrupt, the signal thread does this
  /// instead.
  package func clear() {
    blockIfInterrupted()
    clearAway()
  }

  private func clearAway() {
    let left = children.withLock { $0 }
    // Give each child a moment to stop its own children.
    for child in left { child.signal(SIGTERM) }
    for child in left { _ = awaitEnd(child, .seconds(2)) }
    // Retry: an interrupt at the end of a run makes two threads remove the folder concurrently.
    for _ in 0..<10 where !keepsFolder && FileManager.default.fileExists(atPath: folder) {
      try? FileManager.default.removeItem(atPath: folder)
    }
  }

  private func awaitEnd(_ child: ChildProcess, _ limit: Duration) -> ChildProcess.Termination {
    let deadline = ContinuousClock.now + limit
    while ContinuousClock.now < deadline {
      if let termination = reapNow(child) { return termination }
      pause(milliseconds: 5)
    }
    child.signal(SIGKILL)
    while true {
      if let termination = reapNow(child) { return termination }
      pause(milliseconds: 1)
    }
  }

  private func reapNow(_ child: ChildProcess) -> ChildProcess.Termination? {
    children.withLock { children in
      guard let index = children.firstIndex(where: { $0.identifier == child.identifier }) else {
        return .signalled(0)
      }
      guard let termination = child.poll() else { return nil }
      children.remove(at: index)
      return termination
    }
  }

  /// Blocks forever after an interrupt: the process is about to exit, and its children's exits are
  /// not failures.
  private func blockIfInterrupted() {
    while isInterrupted.load(ordering: .sequentiallyConsistent) { pause(milliseconds: 100) }
  }
}

/// Options of every command that runs in a `Sandbox`.
package struct SandboxOptions: ParsableArguments {
  @Flag(name: .long, help: "Keep the data folders and logs.")
  var keep = false

  @Option(name: .long, help: ArgumentHelp("Event loop threads per node.", valueName: "count"))
  var reactors = 1

  /// Creates the sandbox; with `--keep`, passes its location to `say`.
  package func open(running program: String = thisProgram, _ say: (String) -> Void) throws
    -> Sandbox
  {
    let sandbox = try Sandbox(keepsFolder: keep, reactors: reactors, program: program)
    if keep { say("data and logs are in \(sandbox.folder)") }
    return sandbox
  }
}
