internal import CycladesPaxos
internal import CycladesStateMachine

/// The scripts and libraries that a shard's log may call by digest, from cluster version 4.
///
/// A node stores a source by a log entry of its own, and uses the digest only once that is confirmed.
/// The shard keeps it for at least `lifetime`, and the node stores it again long before that ends. So
/// a call never has to be resent with its source, which would reorder a pipeline.
package struct StoredScripts {
  private var sources: [UInt64: (bytes: [UInt8], storedAt: UInt64)] = [:]
  private var byteCount = 0

  /// In milliseconds of log time.
  package static let lifetime: UInt64 = 600_000
  package static let sourceBytesMax = 1 << 20
  private static let (countMax, bytesMax) = (1024, 4 << 20)

  package static func digest(of source: RawSpan) -> UInt64 {
    WireHeader.checksum(ofBody: source, cluster: 0).low
  }

  /// The write that stores a source. Its reply is 1 if it did, and otherwise 0.
  package static func command(storing source: [UInt8]) -> [UInt8] {
    PackedCommand.pack(code: PackedCommand.storeScriptCode, [source], .v2)
  }

  var isEmpty: Bool { sources.isEmpty }

  subscript(digest: UInt64) -> [UInt8]? { sources[digest]?.bytes }

  /// Returns false if there is no room, or if another source has the same digest.
  mutating func store(_ source: RawSpan, at time: UInt64) -> Bool {
    let digest = Self.digest(of: source)
    if let known = self[digest] {
      guard source.isEqual(to: known.rawSpan) else { return false }
      sources[digest]?.storedAt = time
      return true
    }
    if !hasRoom(for: source.byteCount) {
      for (digest, old) in sources where time > old.storedAt &+ Self.lifetime {
        sources[digest] = nil
        byteCount -= old.bytes.count
      }
    }
    guard hasRoom(for: source.byteCount) else { return false }
    sources[digest] = (source.array, time)
    byteCount += source.byteCount
    return true
  }

  private func hasRoom(for more: Int) -> Bool {
    sources.count < Self.countMax && byteCount + more <= Self.bytesMax
  }

  /// `| u32 count | count x | u64 stored at | u32 bytes | source |`, in the order of the digests.
  func encode(into part: inout Reply) {
    part.append(littleEndian: UInt32(sources.count))
    for (_, source) in sources.sorted(by: { $0.key < $1.key }) {
      part.append(littleEndian: source.storedAt)
      part.append(sized: source.bytes)
    }
  }
}

extension StoredScripts {
  init(_ reader: inout ByteReader) throws(RecordError) {
    self.init()
    for _ in 0..<(try reader.integer() as UInt32) {
      let time: UInt64 = try reader.integer()
      let source = try reader.sizedBytes()
      guard store(source.rawSpan, at: time) else { throw reader.damage(.oversizedPiece) }
    }
  }
}
