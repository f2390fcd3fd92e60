import Glibc

/// Shell-style glob patterns with `*`, `?` and `[…]`.
enum PathPattern {
  /// Whether a path or path component contains a wildcard.
  static func hasWildcard(_ path: some StringProtocol) -> Bool {
    path.contains { "*?[".contains($0) }
  }

  /// Returns the paths that match a pattern, in byte order.
  ///
  /// Throws if a folder that might contain matches is unreadable. The system's `glob` would skip
  /// it, and the job would succeed on partial input.
  static func expand(_ pattern: String) throws -> [String] {
    var found = [pattern.hasPrefix("/") ? "/" : ""]
    for (index, part) in pattern.split(separator: "/").enumerated() {
      let slash = index == 0 ? "" : "/"
      found = try found.flatMap { folder in
        try names(in: folder, of: part, pattern).map { folder + slash + $0 }
      }
    }
    if pattern.hasSuffix("/") { found = found.filter { Files.status($0)?.isDirectory == true } }
    return found.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
  }

  /// Returns the names in a folder that match one component of a pattern.
  private static func names(
    in folder: String, of part: Substring, _ pattern: String
  ) throws -> [String] {
    if hasWildcard(part) {
      if let names = Files.names(in: folder.isEmpty ? "." : folder) {
        return names.filter { Files.matches($0, part) }
      }
      if errno == ENOTDIR { return [] }
    } else {
      // A missing entry is normal, unless the folder's name had invalid UTF-8 that was decoded to
      // U+FFFD, which makes every lookup fail.
      let path = folder.isEmpty || folder == "/" ? folder + part : folder + "/" + part
      if Files.status(path) != nil { return [String(part)] }
      if [ENOENT, ENOTDIR].contains(errno) && !folder.contains("\u{FFFD}") { return [] }
    }
    let reason = Files.reason()
    throw MapReduceError(
      .input, "cannot expand input pattern '\(pattern)': cannot read folder '\(folder)': \(reason)")
  }
}
