import CycladesMapReduce
import CycladesOperations
import CycladesReplication
import CycladesSupport
import CycladesTransport
import FoundationEssentials
import Glibc

extension BackupCommand {
  /// `cyclades backup --app --follow`.
  func archiveApp(through link: ClientLink) async throws {
    struct Line: Encodable {
      var event: String
      var time: String?
      var bytes: Int?
      var cause: String?
    }
    let remote = try S3Backup(output)
    defer { remote?.removeLocalCopy() }
    let store: any ArchiveStore = try remote.map(S3Archive.init) ?? ArchiveFolder(path: output)
    let archiver = Archiver(link, store: store, retention: .seconds((keepDays ?? 30) * 86400))
    // Used under this lock.
    let (terminal, lock) = (Confined(Terminal(descriptor: STDERR_FILENO)), Lock(()))
    defer { terminal.value.clear() }
    @Sendable func log(_ line: Line, _ text: String) {
      terminal.value.clear()
      writeAll((json ? (try? JSON.encode(line)) ?? "" : text) + "\n", to: STDOUT_FILENO)
    }
    @Sendable func report(_ event: Archiver.Event) {
      lock.withLock { _ in
        switch event {
        case .restorable(let milliseconds):
          let time = isoTime(milliseconds: milliseconds)
          guard json else { return terminal.value.progress(nil, "restorable through \(time)") }
          log(Line(event: "restorable", time: time), "")
        case .copied(let count):
          log(
            Line(event: "copied", bytes: count),
            "Copied all actors (\(count.grouped) bytes) to \(output).")
        case .gap(let cause):
          log(Line(event: "gap", cause: cause), "The archive has a gap, because \(cause).")
        case .warning(let cause): log(Line(event: "warning", cause: cause), "Warning: \(cause).")
        }
      }
    }
    let run = Task { try await archiver.runAndRelease(report: report) }
    onInterruption { _ in run.cancel() }
    try await run.value
  }
}

extension RestoreCommand {
  /// Verifies an archive and, with `--output`, copies there what one time needs. False for other inputs.
  func fetchArchive(_ remote: S3Backup?, to target: BackupDirectory?) throws -> Bool {
    let s3 = try remote.flatMap { try S3Archive(reading: $0) }
    guard
      try s3 != nil
        || remote == nil && BackupDirectory(path: input[0]).has(ArchiveFormat.headerName)
    else { return false }
    guard check || target != nil, input.count == 1 else {
      throw CommandFailure(
        "\(input[0]) is the archive of a Swift app, which restores it with `makeBackup`. Give it alone, "
          + "with --check, or with --output for a local copy")
    }
    let store: any ArchiveStore = try s3 ?? ArchiveFolder(path: input[0])
    let time = try at.map(Self.milliseconds)
    let chains =
      try check
      ? ArchiveListing(store).chains : [ArchiveListing(store, near: time).chain(for: time)]
    let terminal = Terminal(descriptor: STDERR_FILENO)
    defer { terminal.clear() }
    var local = try ArchiveFolder(path: target?.path ?? remote?.localPath ?? input[0])
    local.name = store.name
    let isCopied = target != nil || s3 != nil
    do {
      if isCopied { try copy(chains, from: store, to: local) { terminal.progress($0, "copying") } }
      if !check {
        // The copy ends before a damaged end.
        let intact = try ArchiveReader(local).intactChain(for: time)
        let damaged = chains[0].segments[intact.segments.count...].map(\.name)
        try local.remove(damaged, of: intact.name)
        if let name = damaged.first {
          terminal.clear()
          writeAll(
            "Warning: the copy ends before \(intact.name)/\(name), because of damage there or later.\n",
            to: STDERR_FILENO)
        }
      }
      let ranges = try ArchiveReader(local).check { terminal.progress($0, "verifying the archive") }
      terminal.clear()
      print("\(target?.name ?? store.name): verified. It can restore:")
      for range in ranges {
        print(
          "\(isoTime(milliseconds: range.lowerBound)) to \(isoTime(milliseconds: range.upperBound))"
        )
      }
    } catch {
      for chain in chains where isCopied { try? local.removeFolder(of: chain.name) }
      throw error
    }
    return true
  }

  private func copy(
    _ chains: [ArchiveListing.Chain], from store: any ArchiveStore, to local: ArchiveFolder,
    progress: (Double) -> Void
  ) throws {
    var paths: [String] = []
    try local.create()
    for chain in chains {
      _ = try local.makeFolder(for: chain.name)
      let base = try store.names(in: chain.name).filter { name in
        ArchiveFormat.markers.contains(name)
          || name.hasPrefix("shard-") && Int(name.dropFirst(6)) != nil
      }
      paths += (base + chain.segments.map(\.name)).map { "\(chain.name)/\($0)" }
    }
    // Last, so that an interrupted copy is no archive.
    paths.append(ArchiveFormat.headerName)
    if let s3 = store as? S3Archive {
      return try s3.download(paths, to: local.path, progress: progress)
    }
    for (index, path) in paths.enumerated() {
      progress(Double(index) / Double(paths.count))
      let source = try OpenFile(reading: "\(store.name)/\(path)")
      let copy = try OpenFile(creating: "\(local.path)/\(path)")
      while case let bytes = try source.bytes(upTo: 1 << 20), !bytes.isEmpty {
        try copy.write(bytes)
      }
    }
  }

  /// Reads a time of RFC 3339.
  static func milliseconds(_ text: String) throws -> UInt64 {
    let style = Date.ISO8601FormatStyle(
      timeZoneSeparator: .colon, includingFractionalSeconds: text.contains("."))
    // The parser carries a day too many into the next month.
    let day = Date.ISO8601FormatStyle().year().month().day()
    guard hasTimeAndZone(text), let date = try? style.parse(text), date.timeIntervalSince1970 > 0,
      (try? day.format(day.parse(String(text.prefix(10))))) == String(text.prefix(10))
    else {
      throw CommandFailure(
        "--at: '\(text)' is not a time with a zone, such as 2027-01-03T14:05:00Z")
    }
    return UInt64((date.timeIntervalSince1970 * 1000).rounded())
  }

  /// Whether a time of day and a zone follow the date, and nothing else. The parser takes any numbers, and
  /// ignores what follows the zone.
  private static func hasTimeAndZone(_ text: String) -> Bool {
    var rest = text.dropFirst(10)
    func skip(_ character: Character) -> Bool {
      guard rest.first == character else { return false }
      rest.removeFirst()
      return true
    }
    func number(below limit: Int) -> Bool {
      let digits = rest.prefix(2)
      rest = rest.dropFirst(2)
      return digits.count == 2 && digits.allSatisfy(\.isNumber) && Int(digits) ?? limit < limit
    }
    guard skip("T"), number(below: 24), skip(":"), number(below: 60), skip(":"), number(below: 60)
    else { return false }
    if skip(".") { rest = rest.drop(while: \.isNumber) }
    if skip("Z") { return rest.isEmpty }
    guard skip("+") || skip("-"), number(below: 24) else { return false }
    if rest.isEmpty { return true }
    _ = skip(":")
    return number(below: 60) && rest.isEmpty
  }
}
