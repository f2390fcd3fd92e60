import Glibc

/// Identifies the contents of a file. It follows symbolic links, by which Kubernetes replaces the
/// files of a Secret.
struct FileVersion: Equatable {
  let isRegular: Bool
  /// The inode's change time, in nanoseconds since 1970. Unlike the modification time, `mv` and
  /// `cp -p` do not preserve it.
  let changedAt: Int
  private let inode: UInt
  private let byteCount: Int

  /// `nil` if the file cannot be examined.
  init?(of path: String) {
    var status = stat()
    guard unsafe stat(path, &status) == 0 else { return nil }
    isRegular = status.st_mode & S_IFMT == S_IFREG
    changedAt = status.st_ctim.tv_sec &* 1_000_000_000 &+ status.st_ctim.tv_nsec
    inode = status.st_ino
    byteCount = status.st_size
  }
}
