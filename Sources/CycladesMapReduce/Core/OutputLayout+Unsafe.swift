internal import CycladesReplication
import Glibc

extension OutputLayout {
  static let lostAndFound = CycladesReplication.Files.lostAndFound

  /// Whether an entry of an input folder is skipped: a hidden name or a job's metadata.
  static func isIgnoredInput(_ name: String, in folder: String) -> Bool {
    if PathPattern.isHidden(
      name[...], isFolder: Files.status("\(folder)/\(name)")?.isDirectory == true)
    {
      return true
    }
    // Only root can read lost+found, which must not stop the root of a volume from being an input.
    if name == lostAndFound { return unsafe access("\(folder)/\(name)", R_OK) != 0 }
    return name == "MANIFEST" && hasSignature("\(folder)/\(name)")
  }

  /// Throws if a folder belongs to a running or unfinished job, whose parts may be incomplete.
  static func checkFinished(in folder: String) throws {
    // Without the signature the job has not started; with the success marker it is complete.
    guard hasSignature("\(folder)/\(marker)"), Files.status("\(folder)/\(success)") == nil else {
      return
    }
    throw unfinished(folder)
  }

  static func hasSignature(_ path: String) -> Bool {
    let file = unsafe open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return false }
    defer { close(file) }
    var start = [UInt8](repeating: 0, count: signature.utf8.count)
    return unsafe read(file, &start, start.count) == start.count && start == Array(signature.utf8)
  }
}
