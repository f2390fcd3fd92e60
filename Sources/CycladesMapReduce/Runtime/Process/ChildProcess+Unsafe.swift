internal import CCycladesShuffle
import Glibc

/// A child process: spawn it, signal it, wait for it.
///
/// Every child leads its own process group, so Ctrl-C in a terminal reaches only the parent.
package struct ChildProcess: Sendable {
  package let identifier: Int32

  /// The process could not be started.
  package struct SpawnError: Error {
    /// The value of `errno`.
    package let code: Int32
  }

  /// How a process terminated.
  package enum Termination: Equatable, Sendable {
    case exited(Int32)
    /// Signal 0 means that the status is unknown, because the process was already reaped.
    case signalled(Int32)
  }

  /// Starts a process that the kernel kills when the calling thread exits.
  ///
  /// Its standard input is empty, and its standard output goes to the parent's standard error.
  ///
  /// - Parameters:
  ///   - program: The path of the executable.
  ///   - arguments: The argument vector, including `argv[0]`.
  ///   - variables: Added to the parent's environment, replacing variables of the same name.
  ///   - streams: Other descriptors for its standard input, output and error.
  package static func spawnBoundToThread(
    _ program: String, arguments: [String], variables: [String: String], streams: [Int32]? = nil
  ) throws(SpawnError) -> ChildProcess {
    try unsafe spawn(arguments, variables) { identifier, argv, envp in
      unsafe -cyc_process_start(program, argv, envp, streams, &identifier)
    }
  }

  /// Starts a process with redirected input and output. It can outlive its parent.
  ///
  /// - Parameters:
  ///   - program: The path of the executable.
  ///   - arguments: The argument vector, including `argv[0]`.
  ///   - variables: Added to the parent's environment, replacing variables of the same name.
  ///   - input: The file descriptor that becomes standard input.
  ///   - outputPath: The file to which standard output and standard error are appended.
  package static func spawn(
    _ program: String, arguments: [String], variables: [String: String], input: Int32,
    outputPath: String
  ) throws(SpawnError) -> ChildProcess {
    var actions = unsafe posix_spawn_file_actions_t()
    unsafe posix_spawn_file_actions_init(&actions)
    defer { unsafe posix_spawn_file_actions_destroy(&actions) }
    unsafe posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
    unsafe posix_spawn_file_actions_addopen(
      &actions, STDOUT_FILENO, outputPath, O_WRONLY | O_CREAT | O_APPEND, 0o600)
    unsafe posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO)

    var attributes = posix_spawnattr_t()
    unsafe posix_spawnattr_init(&attributes)
    defer { unsafe posix_spawnattr_destroy(&attributes) }
    var noSignals = sigset_t()
    unsafe sigemptyset(&noSignals)
    unsafe posix_spawnattr_setsigmask(&attributes, &noSignals)
    unsafe posix_spawnattr_setpgroup(&attributes, 0)
    unsafe posix_spawnattr_setflags(
      &attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETPGROUP))

    return try unsafe spawn(arguments, variables) { identifier, argv, envp in
      unsafe posix_spawn(&identifier, program, &actions, &attributes, argv, envp)
    }
  }

  /// A null-terminated array of C strings.
  private typealias CStrings = [UnsafeMutablePointer<CChar>?]

  /// Builds `argv` and `envp`, and calls `start`, which returns 0 or an `errno` value.
  private static func spawn(
    _ arguments: [String], _ variables: [String: String],
    start: (inout pid_t, _ argv: CStrings, _ envp: CStrings) -> Int32
  ) throws(SpawnError) -> ChildProcess {
    let argv: CStrings = unsafe arguments.map { unsafe strdup($0) } + [nil]
    let added: CStrings = unsafe variables.map { unsafe strdup("\($0)=\($1)") }
    defer { unsafe (argv + added).forEach { unsafe free($0) } }
    var envp = unsafe added
    var entry = unsafe environ
    while let inherited = unsafe entry.pointee {
      let name = String(unsafe String(cString: inherited).prefix { $0 != "=" })
      if variables[name] == nil { unsafe envp.append(inherited) }
      unsafe entry += 1
    }
    unsafe envp.append(nil)

    var identifier: pid_t = 0
    let code = unsafe start(&identifier, argv, envp)
    guard code == 0 else { throw SpawnError(code: code) }
    return ChildProcess(identifier: identifier)
  }

  package func signal(_ number: Int32) { kill(identifier, number) }

  /// Reaps the process if it has terminated. Returns nil while it runs.
  package func poll() -> Termination? {
    var status: Int32 = 0
    let result = unsafe waitpid(identifier, &status, WNOHANG)
    if result == 0 || (result < 0 && errno == EINTR) { return nil }
    if result < 0 { return .signalled(0) }
    let signal = status & 0x7F
    return signal == 0 ? .exited((status >> 8) & 0xFF) : .signalled(signal)
  }

  /// Kills the process group and reaps the process.
  ///
  /// The whole group is killed because a crashed Swift process starts a backtracer, which would
  /// otherwise wait for it forever.
  package func killAndWait() {
    kill(-identifier, SIGKILL)
    var status: Int32 = 0
    while unsafe waitpid(identifier, &status, 0) < 0 && errno == EINTR {}
  }
}
