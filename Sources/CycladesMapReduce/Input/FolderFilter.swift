/// Tells the `key=value` folders that no row of a job can come from, which are then not listed.
final class FolderFilter {
  /// The folded keys that it looks at.
  let keys: Set<String>
  /// The folded values of its conditions that may turn out to name columns.
  let words: Set<String>
  private let rejects: (_ file: String) -> Bool
  /// The first path that was left out.
  private(set) var firstSkipped: String?

  init(keys: Set<String>, words: Set<String>, rejects: @escaping (String) -> Bool) {
    self.keys = keys
    self.words = words
    self.rejects = rejects
  }

  /// Whether to leave out a folder, given its whole path or one that leads through it.
  func skips(_ path: String, isFolder: Bool = true) -> Bool {
    guard rejects(isFolder ? path + "/file" : path) else { return false }
    firstSkipped = firstSkipped ?? path
    return true
  }

  /// Whether the folders below a path may have a key that it looks at.
  func mayRejectBelow(_ path: String) -> Bool {
    let folders = path.lowercased().split(separator: "/")
    return !keys.allSatisfy { key in folders.contains { $0.hasPrefix(key + "=") } }
  }
}
