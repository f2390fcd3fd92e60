internal import CycladesReplication
import Glibc

extension OutputLayout {
  /// Whether an entry of an input folder is skipped: a hidden name or a job's metadata.
  static func isIgnoredInput(_ name: String, in folder: String) throws -> Bool {
    let path = "\(folder)/\(name)"
    if PathPattern.isHidden(name[...], isFolder: true) { return true }
    if PathPattern.isHidden(name[...], isFolder: false) {
      return try Files.ifPresent(Files.status, path, .input)?.isDirectory != true
    }
    // Only root can read lost+found, which must not stop the root of a volume from being an input.
    if name == Files.lostAndFound { return unsafe access(path, R_OK) != 0 && errno == EACCES }
    return try name == legacyManifest && hasSignature(path)
  }

  /// Throws if a folder belongs to a running or unfinished job, whose parts may be incomplete.
  static func checkFinished(in folder: String) throws {
    // Without the signature the job has not started; with the success marker it is complete.
    guard try hasSignature("\(folder)/\(marker)"),
      try Files.ifPresent(Files.status, "\(folder)/\(success)", .input) == nil
    else {
      return
    }
    throw unfinished(folder)
  }

  static func hasSignature(_ path: String) throws -> Bool {
    guard try Files.ifPresent(Files.status, path, .input, ignoring: EACCES)?.isRegular == true
    else {
      return false
    }
    let file = unsafe open(path, O_RDONLY | O_CLOEXEC)
    // A job that finishes removes its marker.
    if file < 0, errno == ENOENT { return false }
    guard file >= 0 else { throw Files.failed(.input, "read", path) }
    defer { close(file) }
    var start = [UInt8](repeating: 0, count: signature.utf8.count)
    let count = unsafe read(file, &start, start.count)
    guard count >= 0 else { throw Files.failed(.input, "read", path) }
    return count == start.count && start == Array(signature.utf8)
  }
}
