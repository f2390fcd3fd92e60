import CycladesMapReduce
import CycladesTransport
import Glibc

package let thisProgram = "/proc/self/exe"

extension ChildProcess {
  /// Starts `cyclades`, and appends its output to a file.
  ///
  /// The child leads its own process group, so that Ctrl-C in the terminal reaches it only through
  /// its parent. Its standard input is the lifeline: if the parent is killed before it can clean
  /// up, the child reads end of file and exits too.
  static func start(_ arguments: [String], output: String, program: String = thisProgram)
    throws(CommandFailure) -> ChildProcess
  {
    guard let lifeline else { throw CommandFailure("cannot create a pipe: errno \(errno)") }
    do {
      return try spawn(
        program, arguments: ["cyclades"] + arguments,
        variables: [diesWithParentVariable: "1"], input: lifeline.readEnd, outputPath: output)
    } catch {
      throw CommandFailure("cannot start 'cyclades \(arguments.first ?? "")': errno \(error.code)")
    }
  }
}

extension ChildProcess.Termination {
  /// A predicate for messages: "node 2 \(termination.text)".
  var text: String {
    switch self {
    case .exited(let code): "exited with code \(code)"
    case .signalled(let number): "was killed by signal \(number)"
    }
  }
}

/// A pipe that nobody writes to: its end of file says that the process that made it is gone.
private let lifeline: (readEnd: Int32, writeEnd: Int32)? = {
  var ends: [Int32] = [-1, -1]
  guard unsafe pipe(&ends) == 0 else { return nil }
  for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
  return (ends[0], ends[1])
}()

private let diesWithParentVariable = "CYCLADES_DIES_WITH_PARENT"

/// Exits with the parent process if that asked for it: by SIGTERM, and after 3 s by force.
package func dieWithParentIfAsked() {
  guard environmentVariable(diesWithParentVariable) != nil else { return }
  unsafe unsetenv(diesWithParentVariable)
  startThread {
    var byte: UInt8 = 0
    while unsafe read(STDIN_FILENO, &byte, 1) != 0 && errno == EINTR {}
    kill(getpid(), SIGTERM)
    sleep(3)
    _exit(EXIT_FAILURE)
  }
}
