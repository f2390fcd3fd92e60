import Synchronization

/// An object that is read in ranges. They grow while reads are sequential, so that a sample costs
/// few bytes and a scan few requests.
final class S3Stream: InputStream {
  fileprivate struct Piece {
    var base = 0
    var bytes: [UInt8] = []

    func contains(_ offset: Int) -> Bool { (base..<base + bytes.count).contains(offset) }
  }

  private let object: S3Path
  private let segment: InputSegment
  private let client: S3Client
  private var current = Piece()
  /// The ranges that are read side by side, each with its last piece.
  private var expected: [(range: Range<Int>, piece: Piece)] = []
  private var pieceBytes = 0
  private var acceptsGzip = true

  /// The memory for expected ranges.
  private static let expectedBytes = 24 << 20
  /// So many bytes take about as long as a request does.
  private static let gapBytes = 1 << 20

  init(_ object: S3Path, _ segment: InputSegment, _ client: S3Client) {
    self.object = object
    self.segment = segment
    self.client = client
  }

  /// An ETag as a number. Servers differ in whether they quote it.
  static func version(_ tag: String) -> UInt64 { hash(of: tag.utf8.filter { $0 != .quote }) }

  /// Announces the next reads. Ranges that lie close together get one request, if all fit in memory.
  func expect(_ ranges: [Range<Int>]) {
    var merged: [Range<Int>] = []
    for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) {
      if let last = merged.last, range.lowerBound - last.upperBound <= Self.gapBytes {
        merged[merged.count - 1] = last.lowerBound..<max(last.upperBound, range.upperBound)
      } else {
        merged.append(range)
      }
    }
    let fits = merged.reduce(0) { $0 + $1.count } <= Self.expectedBytes
    expected = (fits ? merged : ranges).map { ($0, Piece()) }
    pieceBytes = max(256 << 10, Self.expectedBytes / (fits ? 1 : ranges.count))
  }

  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
    guard offset < segment.fileByteCount else { return 0 }
    var piece = current
    if let index = expected.lastIndex(where: { $0.range.contains(offset) }) {
      if !expected[index].piece.contains(offset) {
        let rest = expected[index].range.upperBound - offset
        expected[index].piece = try fetch(min(rest, pieceBytes), at: offset)
      }
      piece = expected[index].piece
    } else if !current.contains(offset) {
      let horizon = segment.offset + segment.byteCount + SplitReader.tail
      let isSequential = offset == current.base + current.bytes.count
      let ahead = isSequential ? min(2 * current.bytes.count, horizon - offset) : 0
      current = try fetch(min(max(count, ahead), 8 << 20), at: offset)
      piece = current
    }
    return unsafe piece.bytes.copy(from: offset - piece.base, to: start, atMost: count)
  }

  private func fetch(_ count: Int, at offset: Int) throws -> Piece {
    let size = segment.fileByteCount
    let key = ParquetEnds.Key(path: segment.path, identity: segment.identity)
    let range = offset..<min(size, offset + count)
    if let known = ParquetEnds.shared.withLock({ $0.piece(of: key, covering: range) }) {
      return known
    }
    let isSmall = size <= Self.gapBytes && object.key.hasSuffix(".parquet")
    let piece = try download(isSmall ? 0..<size : range)
    let magic = "PAR1".utf8
    if piece.base == 0 && piece.bytes.starts(with: magic)
      || piece.base + piece.bytes.count == size && piece.bytes.suffix(4).elementsEqual(magic)
    {
      ParquetEnds.shared.withLock { $0.insert(piece, of: key) }
    }
    return piece
  }

  private func download(_ range: Range<Int>) throws -> Piece {
    let response = try client.request(
      "GET", object, headers: ["range": "bytes=\(range.lowerBound)-\(range.upperBound - 1)"],
      acceptsGzip: acceptsGzip)
    // Status 200 means that the server has ignored the range.
    let isWhole = response.status == 200 && response.body.count == segment.fileByteCount
    if isWhole || response.body.count == range.count,
      Self.version(response.headers["etag"] ?? "") == segment.identity.changedAt
    {
      return Piece(base: isWhole ? 0 : range.lowerBound, bytes: response.body)
    }
    guard acceptsGzip, response.headers["content-encoding"] == "gzip" else {
      throw MapReduceError(
        .input, "input '\(object)' was replaced while the job was running; run the job again")
    }
    // A proxy may have compressed the reply.
    acceptsGzip = false
    return try download(range)
  }

  /// Does nothing: every range is checked for changes.
  func finish() {}
}

/// The first bytes and the footers of Parquet files, which the planning and every split of a file
/// read again. The oldest are evicted.
private struct ParquetEnds {
  struct Key: Hashable {
    let path: String
    let identity: FileIdentity
  }

  static let shared = Mutex(ParquetEnds())
  private static let bytesMax = 16 << 20

  private var pieces: [Key: [S3Stream.Piece]] = [:]
  private var order: ArraySlice<Key> = []
  private var byteCount = 0

  func piece(of key: Key, covering range: Range<Int>) -> S3Stream.Piece? {
    pieces[key]?.first { $0.contains(range.lowerBound) && $0.contains(range.upperBound - 1) }
  }

  mutating func insert(_ piece: S3Stream.Piece, of key: Key) {
    guard piece.bytes.count <= Self.bytesMax / 2 else { return }
    if pieces[key] == nil { order.append(key) }
    pieces[key, default: []].append(piece)
    byteCount += piece.bytes.count
    while byteCount > Self.bytesMax, let oldest = order.popFirst() {
      for piece in pieces.removeValue(forKey: oldest) ?? [] { byteCount -= piece.bytes.count }
    }
  }
}
