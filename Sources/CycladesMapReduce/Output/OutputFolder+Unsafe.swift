internal import CycladesReplication
import Glibc
internal import Logging

/// The output folder of a job.
///
///   part-00000 …      one per partition, complete whenever the name exists
///   .part-00000.3.tmp the output of attempt 3; renamed when the attempt is committed
///   _JOB              identifies the running job that owns the folder and its parts
///   _BAD              the bad records, if any: file, offset, length, reason
///   _MANIFEST         names, sizes, records and digests, written after the last part
///   _SUCCESS          empty, written last
///
/// A job can claim a folder that is new, empty, or left by an unfinished job. Claiming a finished
/// job's folder requires `overwrites`, and a folder with any other content is never touched. The
/// `_JOB` marker is locked before this check and for the whole job, so two jobs cannot share a
/// folder. The kernel releases the lock if the process dies.
final class OutputFolder: JobOutput {
  let path: String
  private let madeHere: Bool
  private let lock: Int32

  private static let marker = OutputLayout.marker
  private static let success = OutputLayout.success
  private let layout: OutputLayout

  /// Claims the folder for a job. Throws without changing anything if it is not available.
  ///
  /// `jobLogID` is the job's ID in its job log, if it has one. Files left by an earlier run with
  /// the same ID are kept, and the caller must then call `clear(keeping:)`.
  init(
    claiming path: String, job: String, overwrites: Bool, layout: OutputLayout = OutputLayout(),
    jobLogID: UInt64? = nil, logger: Logger? = nil
  ) throws {
    self.layout = layout
    self.path = path.count > 1 && path.hasSuffix("/") ? String(path.dropLast()) : path
    madeHere = unsafe mkdir(self.path, 0o777) == 0
    guard madeHere || errno == EEXIST else {
      throw Files.failed(.output, "create output folder", self.path)
    }
    do throws(ReplicationError) {
      if madeHere { try Files.syncParent(of: self.path) }
    } catch {
      throw MapReduceError(.output, error.message)
    }
    lock = try OutputFolder.lock(self.path)
    let marker = "\(self.path)/\(OutputFolder.marker)"
    let before = try Files.contents(marker)
    let names: [String]
    do {
      names = try OutputFolder.names(in: self.path, isNew: before.isEmpty, overwrites: overwrites)
    } catch {
      if before.isEmpty { unsafe unlink(marker) }
      throw error
    }
    let text = OutputLayout.claim(job: job, jobLogID: jobLogID)
    if jobLogID != nil && before == text { return }
    if !before.isEmpty {
      logger?.notice(
        "discarding the unfinished output of an earlier job or build",
        metadata: ["output": "\(self.path)"])
    }
    // Remove the success marker first, so that half-removed output never looks complete. Remove the
    // parts before rewriting the marker, so that the new owner never adopts them.
    for name in [OutputFolder.success] + names where name != OutputFolder.marker {
      unsafe unlink("\(self.path)/\(name)")
    }
    try Files.syncOutput(self.path)
    guard ftruncate(lock, 0) == 0, unsafe pwrite(lock, text, text.count, 0) == text.count,
      fsync(lock) == 0
    else {
      let error = Files.failed(.output, "write to", self.path)
      discard()
      throw error
    }
  }

  /// Throws if a job with these inputs may not write to the folder. Changes nothing.
  ///
  /// The folder is emptied before the input is read, so it must not contain an input.
  static func check(_ path: String, overwrites: Bool, for inputs: [InputFile]) throws {
    guard let folder = try Files.ifPresent(Files.realPath, path, .output) else { return }
    let inside = try inputs.first {
      try Files.ifPresent(Files.realPath, $0.path, .input)?.utf8.starts(with: "\(folder)/".utf8)
        == true
    }
    if let inside {
      throw MapReduceError(
        .output,
        "input '\(inside.path)' is in the output folder '\(path)', which would be emptied first; "
          + "choose another output folder")
    }
    let isNew = try Files.ifPresent(Files.status, "\(folder)/\(marker)", .output)?.byteCount == 0
    _ = try names(in: path, isNew: isNew, overwrites: overwrites)
  }

  /// Throws if the output would lie in an input folder or match an input pattern, where the next
  /// run would read it as input.
  static func check(_ path: String, isOutside inputs: [String], part: String = "part-00000") throws
  {
    guard let place = place(of: path) else { return }
    for input in inputs {
      let isFolder = Files.status(input)?.isDirectory == true
      guard isFolder || Files.status(input) == nil && PathPattern.hasWildcard(input),
        try (isFolder ? [input] : PathPattern.alternatives(input))
          .contains(where: { selects($0, isFolder: isFolder, place, part) })
      else { continue }
      throw MapReduceError(
        .output,
        "output folder '\(path)' would be in the input \(isFolder ? "folder " : "")'\(input)', "
          + "so the next run would read it as input; choose another output folder")
    }
  }

  /// Whether an input folder or pattern would select a part in the folder `place`.
  private static func selects(_ input: String, isFolder: Bool, _ place: String, _ part: String)
    -> Bool
  {
    let parts = input.split(separator: "/")
    let fixed = isFolder ? parts[...] : parts.prefix { !PathPattern.hasWildcard($0) }
    let base = (input.hasPrefix("/") ? "/" : "./") + fixed.joined(separator: "/")
    guard var folder = Files.realPath(base) else { return false }
    if folder != "/" { folder += "/" }
    guard place.utf8.starts(with: folder.utf8) else { return false }
    let names = place.utf8.dropFirst(folder.utf8.count).split(separator: UInt8(ascii: "/"))
      .map { Substring($0) }
    let patterns = parts[fixed.endIndex...]
    // Only with a file below it is the last name taken for a folder, as `_day=1` must be.
    let addsPart = patterns.contains("**") || names.count >= patterns.count
    return PathPattern.selects(patterns, names[...] + (addsPart ? [part[...]] : []))
  }

  /// Returns the real path of a folder that may not exist yet.
  private static func place(of path: String) -> String? {
    if let place = Files.realPath(path) { return place }
    var names = path.split(separator: "/", omittingEmptySubsequences: false)
    while names.last == "" { names.removeLast() }
    guard let name = names.popLast() else { return nil }
    let parent = names.isEmpty ? "." : names.joined(separator: "/") + "/"
    return Files.realPath(parent).map { "\($0)/\(name)" }
  }

  /// Opens and locks the marker of a folder.
  private static func lock(_ path: String) throws -> Int32 {
    while true {
      let file = unsafe open("\(path)/\(marker)", O_RDWR | O_CREAT | O_CLOEXEC, 0o666)
      guard file >= 0 else { throw Files.failed(.output, "write to", path) }
      guard flock(file, LOCK_EX | LOCK_NB) == 0 else {
        close(file)
        throw MapReduceError(
          .output,
          "another job is writing to '\(path)'; wait for it or choose another output folder")
      }
      // A job that just finished may have unlinked the marker after it was opened here.
      var (locked, named) = (stat(), stat())
      let isNamed = unsafe fstat(file, &locked) == 0 && stat("\(path)/\(marker)", &named) == 0
      if isNamed, locked.st_ino == named.st_ino { return file }
      defer { close(file) }
      if !isNamed, errno != ENOENT, errno != ESTALE { throw Files.failed(.output, "lock", path) }
    }
  }

  deinit { close(lock) }

  /// Removes all job files except the given parts, under their temporary or final names.
  ///
  /// - Parameters:
  ///   - parts: The committed parts to keep.
  ///   - areSynced: Whether they were fsynced before they were committed.
  /// - Returns: The partitions whose part was found.
  func clear(keeping parts: [Int: CommittedPart], areSynced: Bool = true) throws -> Set<Int> {
    let found = try files(of: parts, areSynced: areSynced)
    let kept = Set(found.values.map { String($0.dropFirst(path.count + 1)) })
      .union([OutputFolder.marker])
    for name in [OutputFolder.success] + (try OutputFolder.list(path))
    where OutputLayout.isOurs(name) && !kept.contains(name) {
      unsafe unlink("\(path)/\(name)")
    }
    return Set(found.keys)
  }

  /// Returns the path, temporary or final, of each given part that is intact.
  func files(of parts: [Int: CommittedPart], areSynced: Bool) throws -> [Int: String] {
    var found: [Int: String] = [:]
    for (partition, part) in parts {
      found[partition] = try [
        temporaryPath(partition: partition, attempt: part.attempt), finalPath(partition: partition),
      ].first { try part.info.describes($0, isSynced: areSynced) }
    }
    return found
  }

  private func finalPath(partition: Int) -> String {
    "\(path)/\(layout.name(of: partition))"
  }

  /// Where an attempt at a part is written.
  func temporaryPath(partition: Int, attempt: Int) -> String {
    "\(path)/\(OutputLayout.temporaryName(partition, attempt: attempt))"
  }

  /// Renames a committed attempt to the part's final name, atomically and durably.
  func publish(partition: Int, attempt: Int) throws {
    let from = temporaryPath(partition: partition, attempt: attempt)
    let to = finalPath(partition: partition)
    // The previous coordinator may already have renamed it.
    if try Files.ifPresent(Files.status, from, .output) == nil, Files.status(to) != nil { return }
    guard unsafe rename(from, to) == 0 else {
      throw Files.failed(.output, "rename", from)
    }
    try Files.syncOutput(path)
  }

  /// Writes the manifest and the success marker; the job is done when this returns.
  func complete(
    job: String, arguments: [String], parts: [PartInfo], badRecords: [BadRecord]
  ) throws {
    removeTemporary()
    for partition in Set(parts.indices).subtracting(layout.kept(parts)) {
      unsafe unlink(finalPath(partition: partition))
    }
    for (name, text) in layout.closingFiles(job, arguments, parts, badRecords) {
      try replace(name, with: text)
    }
    unsafe unlink("\(path)/\(OutputFolder.marker)")
    try Files.syncOutput(path)
  }

  /// Removes everything the job wrote, and the folder if it made it.
  func discard() {
    for name in Files.entries(in: path) ?? [] where OutputLayout.isOurs(name) {
      unsafe unlink("\(path)/\(name)")
    }
    if madeHere { unsafe rmdir(path) }
  }

  private func removeTemporary() {
    for name in Files.entries(in: path) ?? [] where name.hasPrefix(".") && OutputLayout.isOurs(name)
    {
      unsafe unlink("\(path)/\(name)")
    }
  }

  /// Lists the folder, or throws if it cannot be claimed. `isNew` says that the marker is empty: it
  /// was just created, or its job died before writing it.
  private static func names(in path: String, isNew: Bool, overwrites: Bool) throws -> [String] {
    let names = try list(path).filter {
      ($0 != marker || !isNew) && $0 != Files.lostAndFound
    }
    try OutputLayout.checkClaim(path, names, overwrites: overwrites) {
      try OutputLayout.hasSignature("\(path)/\($0)")
    }
    return names
  }

  private static func list(_ path: String) throws -> [String] {
    guard let names = Files.entries(in: path) else {
      throw Files.failed(.output, "use output folder", path)
    }
    return names
  }

  /// Replaces a small file atomically.
  private func replace(_ name: String, with text: String) throws {
    let temporary = "\(path)/.\(name).tmp"
    let file = unsafe open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o666)
    guard file >= 0 else { throw Files.failed(.output, "write", temporary) }
    let bytes = Array(text.utf8)
    let written = unsafe bytes.isEmpty ? 0 : write(file, bytes, bytes.count)
    let synced = written == bytes.count && fsync(file) == 0
    close(file)
    guard synced, unsafe rename(temporary, "\(path)/\(name)") == 0 else {
      throw Files.failed(.output, "write", "\(path)/\(name)")
    }
  }
}
