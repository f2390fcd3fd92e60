/// A piece of a file; the records that begin in it belong to it.
struct InputSegment: Hashable, Sendable {
  var path: String
  var offset: Int
  var byteCount: Int
  /// The size of the whole file when the job was planned. Data appended later is not read, and
  /// truncation is an error.
  var fileByteCount: Int
  /// The file's identity when the job was planned, to detect that it was replaced.
  var identity = FileIdentity()

  var coding: InputCoding { InputCoding(path: path) }
}

/// The input of one map task: pieces of files in order.
struct InputSplit: Hashable, Sendable {
  var segments: [InputSegment]
  var byteCount: Int { segments.reduce(0) { $0 + $1.byteCount } }
}

/// The input of a job, cut into splits.
///
/// The splits depend only on the files and the split size, never on the number of workers, because
/// they determine the order in which values are combined.
struct InputPlan: Sendable {
  private(set) var splits: [InputSplit] = []
  private(set) var fileCount = 0
  private(set) var byteCount = 0

  private let splitBytes: Int
  private let format: RecordFormat
  private var open = InputSplit(segments: [])
  private var openBytes = 0

  /// The default number of output parts, which also depends only on the input.
  var partitions: Int { min(max(4, byteCount >> 26), 1024) }

  /// Plans files that were found by `InputFiles`.
  init(_ files: [InputFile], format: RecordFormat, splitBytes: Int) {
    self.splitBytes = splitBytes
    self.format = format
    for file in files { add(file) }
    closeSplit()
  }

  private mutating func add(_ file: InputFile) {
    fileCount += 1
    byteCount += file.byteCount
    guard InputCoding(path: file.path) == .plain, let unit = format.cutUnit else {
      return addWhole(file)
    }
    var offset = 0
    while offset < file.byteCount {
      var length = min(file.byteCount - offset, splitBytes - openBytes)
      // Cut at a record boundary. A partial record at the end of the file is reported by the
      // reader.
      if offset + length < file.byteCount { length = max(unit, length / unit * unit) }
      length = min(length, file.byteCount - offset)
      open.segments.append(
        InputSegment(
          path: file.path, offset: offset, byteCount: length, fileByteCount: file.byteCount,
          identity: file.identity))
      offset += length
      openBytes += length
      if openBytes + unit > splitBytes { closeSplit() }
    }
  }

  /// Adds a file that cannot be split. It shares a split with others only if it is small.
  private mutating func addWhole(_ file: InputFile) {
    if openBytes + file.byteCount > splitBytes { closeSplit() }
    open.segments.append(
      InputSegment(
        path: file.path, offset: 0, byteCount: file.byteCount, fileByteCount: file.byteCount,
        identity: file.identity))
    openBytes += file.byteCount
    if openBytes >= splitBytes { closeSplit() }
  }

  private mutating func closeSplit() {
    if !open.segments.isEmpty { splits.append(open) }
    open = InputSplit(segments: [])
    openBytes = 0
  }
}

/// A regular file to be read.
struct InputFile: Hashable, Sendable {
  var path: String
  var byteCount: Int
  var identity = FileIdentity()
}

/// Expands input paths to files.
///
/// A path is a file, a folder (all regular files below it, in byte order of their paths) or a glob
/// pattern with `*`, `?` or `[…]`. The order of the paths is preserved. Links are followed, a file
/// that is reached twice is read twice, and a link cycle is an error.
///
/// In folders and glob matches, job manifests and names that begin with `.` or `_` are skipped, as
/// in Hadoop and Spark. The output of a finished job can thus be the input of another. The output
/// of a running or unfinished job is rejected.
enum InputFiles {
  static func find(_ paths: [String]) throws -> [InputFile] {
    var files: [InputFile] = []
    for path in paths {
      if let status = Files.status(path) {
        let count = files.count
        try add(path, status, to: &files)
        guard files.count > count else {
          throw MapReduceError(
            .input,
            "input folder '\(path)' has no files; check the path and that its volume is mounted")
        }
        continue
      }
      let reason = Files.reason()
      let matches = PathPattern.hasWildcard(path) ? try expand(path) : []
      guard !matches.isEmpty else {
        throw MapReduceError(.input, "cannot read input '\(path)': \(reason)")
      }
      for match in matches { try add(match, status(match), to: &files) }
    }
    return files
  }

  /// Expands a pattern, leaving out the names that are not input.
  private static func expand(_ pattern: String) throws -> [String] {
    var folders: Set<String> = []
    return try PathPattern.expand(pattern).filter { match in
      let cut = match.lastIndex(of: "/")
      let folder = cut.map { String(match[..<$0]) } ?? "."
      if folders.insert(folder).inserted { try OutputFolder.checkFinished(in: folder) }
      let name = String(cut.map { match[match.index(after: $0)...] } ?? match[...])
      return !OutputFolder.isIgnoredInput(name, in: folder)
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
    _ path: String, _ status: Files.Status, to files: inout [InputFile]
  ) throws {
    if status.isDirectory {
      try addFolder(path, [status.identity.file], to: &files)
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
    _ folder: String, _ ancestors: [UInt64], to files: inout [InputFile]
  ) throws {
    // Check before listing: a job that finishes in between could leave the listing incomplete.
    try OutputFolder.checkFinished(in: folder)
    guard let names = Files.names(in: folder) else {
      throw Files.failed(.input, "read input folder", folder)
    }
    for name in names where !OutputFolder.isIgnoredInput(name, in: folder) {
      let path = folder.hasSuffix("/") ? folder + name : folder + "/" + name
      let status = try status(path)
      if status.isRegular {
        files.append(try file(path, status))
      } else if status.isDirectory {
        guard !ancestors.contains(status.identity.file) else {
          throw MapReduceError(
            .input,
            "input folder '\(path)' links back to a folder that contains it; remove the link")
        }
        try addFolder(path, ancestors + [status.identity.file], to: &files)
      }
    }
  }
}
