import CycladesReplication
import Glibc

/// The standard input as a file that any process of this user can open by path.
///
/// A redirected file is used directly. A pipe, or the rest of a partly read file, is first copied
/// to an unlinked temporary file, which disappears with this process.
final class StandardInput: Sendable {
  private let file: Int32

  /// The path under `/proc`, valid while `self` lives.
  var path: String { "/proc/\(getpid())/fd/\(file)" }

  /// Whether a path is the `/proc` path of some process's standard input, which means nothing to
  /// users.
  static func isPath(_ path: String) -> Bool {
    path.hasPrefix("/proc/") && path.contains("/fd/")
  }

  /// An input as its user named it.
  static func name(of path: String) -> String { isPath(path) ? "-" : path }

  /// Blocks until a pipe reaches its end or the job is cancelled.
  init(_ cancellation: JobCancellation) throws {
    var info = stat()
    guard unsafe fstat(STDIN_FILENO, &info) == 0 else {
      throw Files.failed(.input, "read", "standard input")
    }
    // A file of size 0 may still have content, as in `/proc`, so it is copied.
    if info.st_mode & S_IFMT == S_IFREG, info.st_size > 0, lseek(STDIN_FILENO, 0, SEEK_CUR) == 0 {
      file = dup(STDIN_FILENO)
      return
    }
    let folder = Files.temporaryFolder
    var template = Array("\(folder)/cyclades-stdin-XXXXXX".utf8CString)
    file = unsafe mkstemp(&template)
    guard file >= 0 else { throw Files.failed(.input, "create a temporary file in", folder) }
    unsafe unlink(template)
    try copyInput(cancellation)
  }

  deinit { close(file) }

  private func copyInput(_ cancellation: JobCancellation) throws {
    var buffer = [UInt8](repeating: 0, count: 1 << 20)
    while true {
      try cancellation.check()
      var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
      if unsafe poll(&input, 1, 100) == 0 { continue }
      let count = unsafe read(STDIN_FILENO, &buffer, buffer.count)
      if count < 0 && errno == EINTR { continue }
      guard count >= 0 else { throw Files.failed(.input, "read", "standard input") }
      if count == 0 { return }
      var written = 0
      while written < count {
        let result = unsafe buffer.withUnsafeBytes {
          unsafe write(file, $0.baseAddress.unsafelyUnwrapped + written, count - written)
        }
        guard result > 0 else { throw Files.failed(.input, "copy", "standard input") }
        written += result
      }
    }
  }
}

extension JobConfiguration {
  /// Replaces `-` in the inputs with a path to standard input. The path is valid while the result
  /// lives. Call this only once, because a pipe can be read only once.
  mutating func takeStandardInput(_ cancellation: JobCancellation) throws -> StandardInput? {
    guard inputs.contains("-") else { return nil }
    let input = try StandardInput(cancellation)
    inputs = inputs.map { $0 == "-" ? input.path : $0 }
    return input
  }
}
