internal import CycladesTransport
internal import Glibc

/// A file or pipe with blocking I/O, which is closed with this object.
///
/// It stands in for Foundation's `FileHandle`, which would link 34 MB of ICU data.
package final class OpenFile: Sendable {
  package struct Failure: Error, CustomStringConvertible {
    package let code: Int32
    package let description: String

    fileprivate init(_ action: String, _ path: String, _ code: Int32 = errno) {
      self.code = code
      let reason = code == ENOSPC ? "the disk is full" : systemErrorText(code)
      description = "cannot \(action) \(path): \(reason)"
    }
  }

  package static let standardOutput = OpenFile(STDOUT_FILENO, "stdout")

  private let descriptor: Int32
  private let path: String

  private init(_ descriptor: Int32, _ path: String) {
    (self.descriptor, self.path) = (descriptor, path)
  }

  private convenience init(_ path: String, _ flags: Int32, _ action: String, mode: mode_t = 0o600)
    throws
  {
    let descriptor = unsafe open(path, flags | O_CLOEXEC, mode)
    guard descriptor >= 0 else { throw Failure(action, path) }
    self.init(descriptor, path)
  }

  package convenience init(reading path: String) throws { try self.init(path, O_RDONLY, "read") }

  package convenience init(updating path: String) throws { try self.init(path, O_RDWR, "open") }

  /// Creates or empties a file. By default only its owner can read a new one.
  package convenience init(creating path: String, mode: UInt32 = 0o600) throws {
    try self.init(path, O_RDWR | O_CREAT | O_TRUNC, "create", mode: mode)
  }

  deinit { close(descriptor) }

  /// The next `count` bytes; fewer only at the end.
  package func bytes(upTo count: Int) throws -> [UInt8] {
    try unsafe [UInt8](unsafeUninitializedCapacity: count) { room, filled in
      while filled < count {
        let added = try call("read") {
          unsafe read(descriptor, room.baseAddress! + filled, count - filled)
        }
        if added == 0 { return }
        filled += added
      }
    }
  }

  package func write(_ bytes: [UInt8]) throws {
    let code = writeAll(bytes, to: descriptor)
    if code != 0 { throw Failure("write to", path, code) }
  }

  package func seek(to offset: Int) throws {
    try call("seek in") { lseek(descriptor, offset, SEEK_SET) }
  }

  /// Returns the size of the file.
  @discardableResult package func seekToEnd() throws -> Int {
    try call("seek in") { lseek(descriptor, 0, SEEK_END) }
  }

  package func truncate() throws { try call("truncate") { Int(ftruncate(descriptor, 0)) } }

  package func sync() throws { try call("write to") { Int(fsync(descriptor)) } }

  /// Takes an exclusive lock, which ends when the file is closed.
  package func lock(waits: Bool) throws {
    try call("lock") { Int(flock(descriptor, waits ? LOCK_EX : LOCK_EX | LOCK_NB)) }
  }

  @discardableResult private func call(_ action: String, _ body: () -> Int) throws -> Int {
    while true {
      let result = body()
      if result >= 0 { return result }
      if errno != EINTR { throw Failure(action, path) }
    }
  }
}
