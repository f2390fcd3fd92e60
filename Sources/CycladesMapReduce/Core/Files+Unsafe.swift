internal import CycladesReplication
internal import CycladesTransport
import Glibc

/// Identifies one version of one file on one machine.
struct FileIdentity: Hashable, Sendable {
  /// A hash of the device and inode, which do not change when the file grows. 0 if unknown.
  var file: UInt64 = 0
  var byteCount: UInt64 = 0
  /// The modification time in nanoseconds.
  var changedAt: UInt64 = 0

  init() {}

  init(file: UInt64, byteCount: UInt64, changedAt: UInt64) {
    (self.file, self.byteCount, self.changedAt) = (file, byteCount, changedAt)
  }

  init(_ info: stat) {
    file = [UInt64(info.st_dev), UInt64(info.st_ino)].reduce(0, mix)
    byteCount = UInt64(info.st_size)
    let seconds = Int64(info.st_mtim.tv_sec) &* 1_000_000_000
    changedAt = UInt64(bitPattern: seconds &+ Int64(info.st_mtim.tv_nsec))
  }

  /// Whether this is the same file as `before`, possibly with data appended.
  ///
  /// An unchanged file may have a different inode, because some file systems generate them on the
  /// fly. A truncated file also passes; its reader reports where it ends.
  func continues(_ before: FileIdentity) -> Bool {
    if before == FileIdentity() { return true }
    guard byteCount == before.byteCount else { return file == before.file }
    return changedAt == before.changedAt
  }
}

/// What jobs add: the identity of an input, and errors with a job's codes.
extension Files {
  /// The result of `stat`.
  struct Status {
    var isRegular: Bool
    var isDirectory: Bool
    var byteCount: Int
    var identity: FileIdentity
  }

  /// Returns the status of a path, following links, or nil with `errno` set.
  static func status(_ path: String) -> Status? {
    var info = stat()
    guard unsafe stat(path, &info) == 0 else { return nil }
    return Status(
      isRegular: info.st_mode & S_IFMT == S_IFREG, isDirectory: info.st_mode & S_IFMT == S_IFDIR,
      byteCount: Int(info.st_size), identity: FileIdentity(info))
  }

  /// The result of `status`, `realPath` or `entries` for a path; nil only if the path does not exist.
  /// Any other failure throws, because it says nothing about what is there.
  static func ifPresent<Value>(
    _ call: (String) -> Value?, _ path: String, _ code: MapReduceError.Code,
    ignoring ignored: Int32 = ENOENT
  ) throws -> Value? {
    if let value = call(path) { return value }
    if errno == ENOENT || errno == ENOTDIR || errno == ignored { return nil }
    throw failed(code, "read", path)
  }

  /// Opens an input file. Throws if it has changed since the job was planned.
  static func openInput(_ path: String, _ planned: FileIdentity) throws -> Int32 {
    let file = unsafe Glibc.open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { throw failed(.input, "read input", path) }
    do { try checkInput(file, path, planned) } catch {
      close(file)
      throw error
    }
    return file
  }

  /// Throws if an open input file has changed since the job was planned, other than by appending.
  static func checkInput(_ file: Int32, _ path: String, _ planned: FileIdentity) throws {
    var info = stat()
    guard unsafe fstat(file, &info) == 0 else { throw failed(.input, "read input", path) }
    guard FileIdentity(info).continues(planned) else {
      throw MapReduceError(
        .input,
        "input '\(path)' was replaced or modified while the job was running; run the job again")
    }
  }

  /// Whether a file reports size 0 but has content, as files in `/proc` do.
  static func isPseudoFile(_ path: String) -> Bool {
    let file = unsafe Glibc.open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
    guard file >= 0 else { return false }
    defer { close(file) }
    var (byte, info) = (UInt8(0), stat())
    // Check the size again: an ordinary file may have been written meanwhile.
    return unsafe Glibc.read(file, &byte, 1) > 0 && fstat(file, &info) == 0 && info.st_size == 0
  }

  /// Makes a path absolute without resolving its links.
  static func absolutePath(_ path: String) -> String {
    path.hasPrefix("/") ? path : "\(realPath(".") ?? "")/\(path)"
  }

  /// Resolves all links in a path. Returns nil with `errno` set if it does not exist.
  static func realPath(_ path: String) -> String? {
    guard let found = unsafe realpath(path, nil) else { return nil }
    defer { unsafe free(found) }
    return unsafe String(cString: found)
  }

  /// Whether a name matches one component of a glob pattern.
  static func matches(_ name: some StringProtocol, _ pattern: some StringProtocol) -> Bool {
    unsafe fnmatch(String(pattern), String(name), FNM_PERIOD) == 0
  }

  /// Makes renames and new names in an output durable.
  static func syncOutput(_ folder: String) throws {
    do { try syncFolder(folder) } catch { throw MapReduceError(.output, error.message) }
  }

  /// All bytes of a file.
  static func contents(_ path: String) throws -> [UInt8] {
    var bytes: [UInt8] = []
    try forEachPiece(of: path) { bytes += $0 }
    return bytes
  }

  /// Reads a file piece by piece.
  static func forEachPiece(of path: String, _ body: (ArraySlice<UInt8>) throws -> Void) throws {
    do {
      let file = try OpenFile(reading: path)
      while case let piece = try file.bytes(upTo: 1 << 16), !piece.isEmpty { try body(piece[...]) }
    } catch let error as OpenFile.Failure {
      throw failed(.input, "read", path, error.code)
    }
  }

  /// Makes a temporary folder that only this user can read.
  static func makePrivateFolder(_ name: String) throws -> String {
    let path = "\(temporaryFolder)/\(name)-\(String(UInt32.random(in: 0...UInt32.max), radix: 36))"
    guard unsafe mkdir(path, 0o700) == 0 else { throw failed(.output, "create", path) }
    return path
  }

  static func failed(
    _ code: MapReduceError.Code, _ what: String, _ path: String, _ number: Int32 = errno
  ) -> MapReduceError {
    MapReduceError(code, "cannot \(what) '\(path)': \(systemErrorText(number))")
  }
}
