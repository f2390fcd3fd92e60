import CycladesReplication
import CycladesTransport
import Glibc

/// Shell-style glob patterns with `*`, `?`, `[…]`, `{a,b}`, and `**` for any depth of folders.
enum PathPattern {
  /// Whether a path or path component contains a wildcard.
  static func hasWildcard(_ path: some StringProtocol) -> Bool {
    path.contains { "*?[{".contains($0) }
  }

  /// Whether input scanning skips a name, as Hadoop and Spark do. `_day=1` is a partition, but
  /// `_tmp.day=1` is Hive's unfinished copy of one.
  static func isHidden(_ name: Substring, isFolder: @autoclosure () -> Bool) -> Bool {
    name.utf8.first == .point
      || name.utf8.first == UInt8(ascii: "_")
        && (name.hasPrefix("_tmp.") || !(name.contains("=") && isFolder()))
  }

  /// Whether a component of a file's path is hidden.
  static func hides(_ names: ArraySlice<Substring>) -> Bool {
    names.indices.contains { isHidden(names[$0], isFolder: $0 + 1 < names.endIndex) }
  }

  /// Expands the braces of a pattern. As in a shell, braces without a comma stand for themselves.
  static func alternatives(_ pattern: String) throws -> [String] {
    var open: [[String.Index]] = []
    for index in pattern.indices {
      if pattern[index] == "{" { open.append([index]) }
      if pattern[index] == ",", !open.isEmpty { open[open.count - 1].append(index) }
      guard pattern[index] == "}", let cuts = open.popLast(), cuts.count > 1 else { continue }
      var all: [String] = []
      for (from, to) in zip(cuts, cuts.dropFirst() + [index]) {
        let choice = pattern[from..<to].dropFirst()
        all += try alternatives("\(pattern[..<cuts[0]])\(choice)\(pattern[index...].dropFirst())")
        guard all.count <= 10_000 else {
          throw MapReduceError(.usage, "an input pattern has more than 10,000 alternatives")
        }
      }
      return all
    }
    return [pattern]
  }

  /// Whether a pattern without braces selects a path: it matches the path or a folder above it, and
  /// no hidden name is in between.
  static func selects(_ parts: ArraySlice<Substring>, _ names: ArraySlice<Substring>) -> Bool {
    guard let part = parts.first else { return !hides(names) }
    guard let name = names.first else { return false }
    let isSkipped = isHidden(name, isFolder: names.count > 1)
    if part == "**" {
      return selects(parts.dropFirst(), names)
        || !isSkipped && selects(parts, names.dropFirst())
    }
    guard name == part || Files.matches(name, part) && !(parts.count == 1 && isSkipped) else {
      return false
    }
    return selects(parts.dropFirst(), names.dropFirst())
  }

  /// Returns the paths that match a pattern, in byte order.
  ///
  /// Throws if a folder that might contain matches is unreadable. The system's `glob` would skip
  /// it, and the job would succeed on partial input.
  static func expand(_ pattern: String) throws -> [String] {
    try alternatives(pattern).flatMap { alternative in
      let found = try matches(alternative)
      guard found.isEmpty, !hasWildcard(alternative), alternative != pattern else { return found }
      throw MapReduceError(.input, "cannot read input '\(alternative)': \(systemErrorText(ENOENT))")
    }.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
  }

  private static func matches(_ pattern: String) throws -> [String] {
    var found = [pattern.hasPrefix("/") ? "/" : ""]
    let parts = pattern.split(separator: "/")
    for (index, part) in parts.enumerated() {
      found = try found.flatMap { folder in
        // At the end `**` is `*`, because folders are read recursively.
        part == "**" && index < parts.count - 1
          ? try tree(folder, ancestors: [], pattern)
          : try names(in: folder, of: part, pattern).map { join(folder, $0) }
      }
    }
    guard pattern.hasSuffix("/") else { return found }
    return try found.filter { try Files.ifPresent(Files.status, $0, .input)?.isDirectory == true }
  }

  private static func join(_ folder: String, _ name: String) -> String {
    folder.isEmpty || folder == "/" ? folder + name : folder + "/" + name
  }

  /// A folder and all folders below it. A link back to an ancestor adds none.
  private static func tree(_ folder: String, ancestors: [UInt64], _ pattern: String) throws
    -> [String]
  {
    guard let status = Files.status(folder.isEmpty ? "." : folder) else {
      // Such as a dangling link.
      if [ENOENT, ENOTDIR].contains(errno) && !folder.contains("\u{FFFD}") { return [] }
      throw unreadable(folder, pattern)
    }
    guard status.isDirectory, !ancestors.contains(status.identity.file) else { return [] }
    var all = [folder]
    for name in try names(in: folder, of: "*", pattern)
    where try !OutputLayout.isIgnoredInput(name, in: folder.isEmpty ? "." : folder) {
      all += try tree(join(folder, name), ancestors: ancestors + [status.identity.file], pattern)
    }
    return all
  }

  /// Returns the names in a folder that match one component of a pattern.
  private static func names(
    in folder: String, of part: Substring, _ pattern: String
  ) throws -> [String] {
    if hasWildcard(part) {
      if let names = Files.entries(in: folder.isEmpty ? "." : folder) {
        let matches = names.filter { Files.matches($0, part) }
        // A name such as "data [1]" does not match itself.
        return matches.isEmpty ? names.filter { $0 == part } : matches
      }
      if errno == ENOTDIR { return [] }
    } else {
      // A missing entry is normal, unless the folder's name had invalid UTF-8 that was decoded to
      // U+FFFD, which makes every lookup fail.
      if Files.status(join(folder, String(part))) != nil { return [String(part)] }
      if [ENOENT, ENOTDIR].contains(errno) && !folder.contains("\u{FFFD}") { return [] }
    }
    throw unreadable(folder, pattern)
  }

  private static func unreadable(_ folder: String, _ pattern: String) -> MapReduceError {
    let reason = systemErrorText(errno)
    return MapReduceError(
      .input, "cannot expand input pattern '\(pattern)': cannot read folder '\(folder)': \(reason)")
  }
}
