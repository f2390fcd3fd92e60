import CycladesReplication
import CycladesTransport
import Glibc

/// Expands input paths to files.
///
/// A path is a file, a folder (all regular files below it, in byte order of their paths) or a
/// `PathPattern`, here or on S3. The order of the paths is preserved. Links are followed, and a link
/// cycle is an error. A file that is reached twice is read once, unless one path is given twice.
///
/// In folders and glob matches, job manifests and names that begin with `.` or `_` are skipped, as
/// in Hadoop and Spark. The output of a finished job can thus be the input of another. The output
/// of a running or unfinished job is rejected, and so is a `LakeTable`.
enum InputFiles {
  /// - Parameter tables: The indexes of each table's paths. Two tables may have the same file.
  static func find(_ paths: [String], tables: [Range<Int>] = [], filter: FolderFilter? = nil) throws
    -> [InputFile]
  {
    let files = try paths.enumerated().flatMap { source, path in
      var found = try find(path, filter)
      // One file tells the columns of a table without matching rows.
      if found.isEmpty, let skipped = filter?.firstSkipped {
        found = Array(try find(skipped, nil).prefix(1))
      }
      return found.map {
        InputFile(path: $0.path, byteCount: $0.byteCount, identity: $0.identity, source: source)
      }
    }
    try LakeTable.check(files, from: paths)
    var counts: [String: Int] = [:]
    let repeats = paths.indices.map { source in
      let name = "\(tables.firstIndex { $0.contains(source) } ?? 0) \(paths[source])"
      counts[name, default: 0] += 1
      return [tables.firstIndex { $0.contains(source) } ?? 0, counts[name, default: 0]]
    }
    var seen = Set<Reading>()
    return files.filter {
      $0.identity.file == 0 || S3Path($0.path) != nil
        || seen.insert(Reading($0, pass: repeats[$0.source])).inserted
    }
  }

  /// Equal for the names under which a file gives the same rows.
  private struct Reading: Hashable {
    let identity: FileIdentity
    let folders: [Substring]
    /// The table, and how often it has been given the path.
    let pass: [Int]

    init(_ file: InputFile, pass: [Int]) {
      identity = file.identity
      folders = file.path.split(separator: "/").dropLast().filter { $0.contains("=") }
      self.pass = pass
    }
  }

  private static func find(_ path: String, _ filter: FolderFilter?) throws -> [InputFile] {
    if let object = S3Path(path) { return try S3Client().inputs(at: object, filter: filter) }
    var files: [InputFile] = []
    if let status = Files.status(path) {
      try add(path, status, filter, to: &files)
      guard !files.isEmpty || filter?.firstSkipped != nil else {
        throw MapReduceError(
          .input,
          "input folder '\(path)' has no files; check the path and that its volume is mounted")
      }
      return files
    }
    let isPattern = PathPattern.hasWildcard(path)
    let reason = systemErrorText(errno) + (isPattern ? " (the pattern matches nothing)" : "")
    let matches = isPattern ? try expand(path) : []
    guard !matches.isEmpty else {
      throw MapReduceError(.input, "cannot read input '\(path)': \(reason)")
    }
    for match in matches where filter?.skips(match, isFolder: false) != true {
      try add(match, status(match), filter, to: &files)
    }
    // `**` and braces can reach a file both by its folder and by its name.
    var seen: Set<[UInt8]> = []
    return files.filter { seen.insert(Array($0.path.utf8)).inserted }
  }

  /// Expands a pattern, leaving out the names that are not input.
  private static func expand(_ pattern: String) throws -> [String] {
    var folders: Set<String> = []
    return try PathPattern.expand(pattern).filter { match in
      let cut = match.lastIndex(of: "/")
      let folder = cut.map { String(match[..<$0]) } ?? "."
      if folders.insert(folder).inserted { try OutputLayout.checkFinished(in: folder) }
      let name = String(cut.map { match[match.index(after: $0)...] } ?? match[...])
      return try !OutputLayout.isIgnoredInput(name, in: folder)
    }
  }

  /// Returns the status of a path that came from a folder listing.
  private static func status(_ path: String) throws -> Files.Status {
    if let status = Files.status(path) { return status }
    let error = Files.failed(.input, "read input", path)
    // Invalid UTF-8 in the name was decoded to U+FFFD, so the lookup failed.
    guard path.contains("\u{FFFD}") else { throw error }
    throw MapReduceError(.input, "cannot read input '\(path)': its name is not UTF-8; rename it")
  }

  private static func add(
    _ path: String, _ status: Files.Status, _ filter: FolderFilter?, to files: inout [InputFile]
  ) throws {
    if status.isDirectory {
      try addFolder(path, [status.identity.file], filter, to: &files)
    } else if status.isRegular {
      files.append(try file(path, status))
    } else {
      throw MapReduceError(.input, "cannot read input '\(path)': neither a file nor a folder")
    }
  }

  private static func file(_ path: String, _ status: Files.Status) throws -> InputFile {
    guard status.byteCount > 0 || !Files.isPseudoFile(path) else {
      throw MapReduceError(
        .input,
        "input '\(path)' reports size 0 but is not empty; pipe it into the job and use --input -")
    }
    return InputFile(path: path, byteCount: status.byteCount, identity: status.identity)
  }

  /// Adds a folder recursively. `ancestors` holds the identities of the folder and its ancestors,
  /// to detect cycles.
  private static func addFolder(
    _ folder: String, _ ancestors: [UInt64], _ filter: FolderFilter?, to files: inout [InputFile]
  ) throws {
    // Check before listing: a job that finishes in between could leave the listing incomplete.
    try OutputLayout.checkFinished(in: folder)
    guard let names = Files.entries(in: folder) else {
      throw Files.failed(.input, "read input folder", folder)
    }
    let first = files.count
    for name in names where try !OutputLayout.isIgnoredInput(name, in: folder) {
      let path = folder.hasSuffix("/") ? folder + name : folder + "/" + name
      let status = try status(path)
      if status.isRegular {
        files.append(try file(path, status))
      } else if status.isDirectory, filter?.skips(path) != true {
        guard !ancestors.contains(status.identity.file) else {
          throw MapReduceError(
            .input,
            "input folder '\(path)' links back to a folder that contains it; remove the link")
        }
        try addFolder(path, ancestors + [status.identity.file], filter, to: &files)
      }
    }
    let log = folder + "/" + SparkStreamLog.folder
    guard names.contains(SparkStreamLog.folder),
      let batches = try Files.ifPresent(Files.entries, log, .input)
    else { return }
    let committed = try SparkStreamLog.committed(in: log, batches: batches) {
      try Files.readOutput($0, in: log)
    }
    files[first...].removeAll { !committed.contains(SparkStreamLog.name(of: $0.path)) }
  }
}

extension Files {
  /// Reads a small file of a job's output.
  static func readOutput(_ name: String, in folder: String) throws -> [UInt8] {
    try S3Path(folder).map { try S3Client().contents($0.appending(name)) }
      ?? contents("\(folder)/\(name)")
  }
}
