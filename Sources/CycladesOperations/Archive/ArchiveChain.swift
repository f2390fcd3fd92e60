import CycladesReplication
import CycladesTransport

/// A chain that an archiver is writing. Unchecked: only `copy` is used by another task.
final class ArchiveChain: @unchecked Sendable {
  let name: String
  let startedAt: UInt64
  private let store: any ArchiveStore
  private var segmentCount: UInt64 = 0
  private var checksum: UInt64
  private var logByteCount = 0
  /// Set when the copy of the base has ended: to its size, or to `nil` if a capture was lost.
  let copy = Lock<Result<Int?, any Error>?>(nil)

  /// A small cluster is not copied again for each few writes.
  private static let logBytesMin = 64 << 20
  private static let ageMaxMilliseconds: UInt64 = 86_400_000
  private static let segmentsPerCheck: UInt64 = 16

  /// - Parameter id: That of the base.
  init(at time: UInt64, id: UInt64, in store: any ArchiveStore) {
    name = ArchiveFormat.chainName(at: time)
    startedAt = time
    checksum = id
    self.store = store
  }

  /// The end of an archive, as an earlier archiver has left it.
  struct End: Sendable {
    let markedAt: UInt64
    /// `nil` if its chain is damaged, or of format 1.
    var continuation: (chain: ArchiveChain, mark: ArchiveFormat.Mark, histories: [UInt64])?
  }

  /// Finds the newest complete chain, with requests that do not depend on the number of others. It blocks.
  static func end(of store: any ArchiveStore) throws -> End? {
    let names = try store.names(in: nil).filter { ArchiveFormat.time(ofChain: $0) != nil }
    guard
      let name = try names.sorted().last(where: { try store.has("\($0)/\(ArchiveFormat.baseName)") }
      )
    else { return nil }
    let files = try store.names(in: name).sorted()
    let segments = files.compactMap { file in ArchiveFormat.segment(named: file).map { (file, $0) }
    }
    guard let (markedFile, marked) = segments.last(where: { $0.1.time > 0 }) else { return nil }
    func read<Content: Codable & Sendable>(_ file: String) -> (Content, UInt64, byteCount: Int)? {
      guard let bytes = try? store.read("\(name)/\(file)"),
        let (content, checksum): (Content, UInt64) = try? ArchiveFormat.decode(bytes, of: file)
      else { return nil }
      return (content, checksum, bytes.count)
    }
    var end = End(markedAt: marked.time)
    guard segments.map(\.1.number).elementsEqual(0..<UInt64(segments.count)),
      let (base, _, _): (ArchiveFormat.Base, UInt64, Int) = read(ArchiveFormat.baseName),
      Set(files).isSuperset(of: base.counts.indices.map(BackupDirectory.fileName)),
      let (last, checksum, byteCount): (ArchiveFormat.Segment, UInt64, Int) = read(
        segments.last!.0),
      let mark = last.mark ?? (read(markedFile)?.0 as ArchiveFormat.Segment?)?.mark,
      let histories = base.histories
    else { return end }
    let chain = ArchiveChain(at: ArchiveFormat.time(ofChain: name)!, id: checksum, in: store)
    chain.segmentCount = UInt64(segments.count)
    chain.logByteCount = (last.offset ?? 0) + byteCount
    chain.copy.withLock { $0 = .success(base.manifest.byteCount) }
    end.continuation = (chain, mark, histories)
    return end
  }

  /// Whether a replay would take longer than a new base, or the chain could not expire in time.
  func needsSuccessor(at time: UInt64, retention: UInt64) -> Bool {
    guard case .success(let baseByteCount?) = copy.withLock({ $0 }) else { return false }
    return logByteCount > max(baseByteCount, Self.logBytesMin)
      || time > startedAt + min(retention, Self.ageMaxMilliseconds)
  }

  /// It blocks.
  func append(_ commands: [Int: ArchivedCommands], mark: ArchiveFormat.Mark?) throws {
    let file = try ArchiveFormat.encode(
      ArchiveFormat.Segment(
        previous: checksum, commands: commands, mark: mark, offset: logByteCount))
    let segment = ArchiveFormat.segmentName(segmentCount, markedAt: mark?.time ?? 0)
    try store.write(file.bytes, to: "\(name)/\(segment)")
    // Segments are of no use without their base, which a clean-up job may have deleted.
    if segmentCount % Self.segmentsPerCheck == 0, case .success(_?) = copy.withLock({ $0 }) {
      let path = "\(name)/\(ArchiveFormat.baseName)"
      let _: ArchiveFormat.Base = try ArchiveFormat.decode(store.read(path), of: path).content
    }
    segmentCount += 1
    checksum = file.checksum
    logByteCount += file.bytes.count
  }
}

extension ArchiveStore {
  /// Makes an empty store the archive of a cluster, and throws if it has anything else.
  func claim(for own: ArchiveFormat.Header) throws {
    try create()
    let (names, file) = (try names(in: nil), ArchiveFormat.headerName)
    guard names.contains(file) else {
      // A crash may have left the header's temporary file.
      guard names.allSatisfy({ $0.hasPrefix(file + ".") }) else {
        throw ReplicationError(
          .foreignFolder, "\(name) is neither empty nor an archive. Choose a new or empty one")
      }
      return try write(ArchiveFormat.encode(own).bytes, to: file)
    }
    let header: ArchiveFormat.Header = try ArchiveFormat.decode(read(file), of: "\(name)/\(file)")
      .content
    guard header.cluster == own.cluster else {
      throw ReplicationError(
        .foreignFolder,
        "\(name) is the archive of cluster \"\(header.cluster)\", not of \"\(own.cluster)\". Choose another"
      )
    }
    // Otherwise an empty cluster would become the latest time, and in the end expire all others.
    guard header.history == own.history else {
      throw ReplicationError(
        .foreignFolder,
        "\(name) is the archive of an earlier cluster \"\(own.cluster)\"; this one was founded anew, "
          + "restored or recovered. Keep that archive, and choose a new one")
    }
  }
}
