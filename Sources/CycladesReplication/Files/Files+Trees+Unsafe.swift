import Glibc

extension Files {
  /// Removes a file, or a folder with all that is in it, if it exists. It follows no link.
  package static func removeTree(_ path: String) throws(ReplicationError) {
    if unsafe unlink(path) == 0 || errno == ENOENT { return }
    guard errno == EISDIR else { throw failure("remove", path) }
    for name in try names(in: path) { try removeTree("\(path)/\(name)") }
    if unsafe rmdir(path) != 0 { throw failure("remove", path) }
  }
}
