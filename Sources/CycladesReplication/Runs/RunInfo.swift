import CycladesPaxos

/// Identifies a run, which holds the rows of consecutive seals. Replicas with the same history build
/// the same bytes for it.
struct RunInfo: Hashable, Sendable {
  /// The numbers of its oldest and newest seal, from 1.
  var first: UInt64
  var last: UInt64
  /// A digest of all rows that were sealed through `last`.
  var chain: UInt64
  /// The log time of the newest seal. Rows that had expired by then are left out.
  var time: UInt64
  /// Whether the newest seal has asked for a merge of all runs through it.
  var compacts: Bool
  var indexOffset = 0
  var byteCount = 0

  /// Seeds the checksums, so that a block of another run does not pass.
  var salt: UInt64 { first &* 0x9E37_79B9_7F4A_7C15 ^ last << 36 }

  static let encodedByteCount = 6 * 8 + 1

  func append(to output: inout Reply) {
    for number in [first, last, chain, time, UInt64(indexOffset), UInt64(byteCount)] {
      output.append(littleEndian: number)
    }
    output.append(UInt8(compacts ? 1 : 0))
  }
}

extension RunInfo {
  init?(from input: inout ByteReader) {
    guard let first = input.read(UInt64.self), let last = input.read(UInt64.self),
      let chain = input.read(UInt64.self), let time = input.read(UInt64.self),
      let indexOffset = input.read(UInt64.self), let byteCount = input.read(UInt64.self),
      let flags = input.read(UInt8.self), first >= 1, first <= last, last < 1 << 62,
      indexOffset < byteCount, byteCount < 1 << 56
    else { return nil }
    self.init(
      first: first, last: last, chain: chain, time: time, compacts: flags & 1 != 0,
      indexOffset: Int(indexOffset), byteCount: Int(byteCount))
  }
}

/// A run's file has the frames and the parity of a snapshot: an empty head, the run in parts of equal
/// size, and an end. So the place of each byte can be computed.
enum RunFormat {
  static let partBytes = 256 << 10
  /// Part of the format, because a seal's digest covers the checksums of its blocks.
  static let blockBytes = 8 << 10

  private static var headerBytes: Int { WireHeader.byteCount }

  private static func fileOffset(of offset: Int) -> Int {
    (2 + offset / partBytes) * headerBytes + offset
  }

  /// The part of the file that holds a range of the run, which must not be empty.
  static func fileRange(of range: Range<Int>) -> Range<Int> {
    fileOffset(of: range.lowerBound)..<fileOffset(of: range.upperBound - 1) + 1
  }

  /// Passes the bytes of a `fileRange` without the headers of frames.
  static func withoutHeaders<Value>(
    _ bytes: RawSpan, of range: Range<Int>, _ body: (RawSpan) throws -> Value
  ) rethrows -> Value {
    if bytes.byteCount == range.count { return try body(bytes) }
    var joined: [UInt8] = []
    joined.reserveCapacity(range.count)
    var position = 0
    while joined.count < range.count {
      let rest = partBytes - (range.lowerBound + joined.count) % partBytes
      let count = min(rest, range.count - joined.count)
      joined.append(copying: bytes.extracting(position..<position + count))
      position += count + headerBytes
    }
    return try body(joined.rawSpan)
  }

  /// The offset of each frame, followed by the end of the last one.
  static func frameOffsets(byteCount: Int) -> [Int] {
    let parts = stride(from: 0, to: byteCount, by: partBytes).map {
      fileOffset(of: $0) - headerBytes
    }
    let end = fileOffset(of: byteCount - 1) + 1
    return [0] + parts + [end, end + headerBytes]
  }
}
