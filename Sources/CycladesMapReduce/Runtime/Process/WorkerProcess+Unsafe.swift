import CycladesReplication
import CycladesTransport
import Glibc

/// Starts worker processes, and tells a process whether it is one.
enum WorkerProcess {
  private static let variable = "CYCLADES_MAPREDUCE_WORKER"

  /// Starts a worker, which is killed when the calling thread exits.
  static func start(_ launch: WorkerLaunch, bootstrap: WorkerBootstrap) throws -> ChildProcess {
    do {
      return try ChildProcess.spawnBoundToThread(
        launch.program, arguments: [launch.program] + launch.arguments,
        variables: [variable: bootstrap.text])
    } catch {
      throw MapReduceError(
        .worker, "cannot start a worker from '\(launch.program)': \(systemErrorText(error.code))")
    }
  }

  /// Whether this process was started as a worker and has not called `takeBootstrap()` yet.
  static var hasBootstrap: Bool { unsafe getenv(variable) != nil }

  /// Returns this worker's settings and removes them from the environment, so that a second call
  /// and any child process get nil.
  static func takeBootstrap() -> WorkerBootstrap? {
    guard let text = unsafe getenv(variable).map({ unsafe String(cString: $0) }) else { return nil }
    unsafe unsetenv(variable)
    // The parent has the same settings and standard error.
    return WorkerBootstrap(text: text)
  }

  /// Kills this process, to simulate a crash.
  static func killSelf() { kill(getpid(), SIGKILL) }

  /// Identifies a build by the executable's size and the linker's build ID. Hashing all of it, the
  /// fallback, takes longer than a small job.
  static func buildDigest(of program: String) throws -> UInt64 {
    let file = unsafe open(program, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { throw Files.failed(.worker, "start a worker from", program) }
    defer { close(file) }
    var info = stat()
    guard unsafe fstat(file, &info) == 0, info.st_size > 0 else {
      throw Files.failed(.worker, "start a worker from", program)
    }
    let count = Int(info.st_size)
    let bytes = unsafe mmap(nil, count, PROT_READ, MAP_PRIVATE, file, 0)
    guard let bytes = unsafe bytes, unsafe bytes != MAP_FAILED else {
      throw Files.failed(.worker, "start a worker from", program)
    }
    defer { unsafe munmap(bytes, count) }
    let image = unsafe UnsafeRawBufferPointer(start: bytes, count: count)
    guard let id = buildID(in: unsafe Array(image.prefix(4096))) else { return unsafe hash(image) }
    return hash(of: id) &+ UInt64(count)
  }

  /// Finds the GNU build ID in the first page of a little-endian ELF file, where linkers put it so
  /// that core dumps include it.
  private static func buildID(in page: [UInt8]) -> [UInt8]? {
    guard page.starts(with: "\u{7F}ELF".utf8) else { return nil }
    for start in stride(from: 0, to: page.count - 16, by: 4) where page[start] == 4 {
      let length = page[start + 4]
      // The sizes of the note's name and content, NT_GNU_BUILD_ID, and the name.
      let header: [UInt8] = [4, 0, 0, 0, length, 0, 0, 0, 3, 0, 0, 0] + "GNU\0".utf8
      let id = page[(start + 16)...].prefix(Int(length))
      if id.count >= 8, page[start...].starts(with: header) { return Array(id) }
    }
    return nil
  }
}
