/// A file for a library that reads in any order and cannot wait.
///
/// If the bytes arrive through the event loop, the ranges that the library will read are first
/// copied to a spill file.
final class RangeSource {
  let byteCount: Int
  private let stream: any InputStream
  private var remote: (segment: InputSegment, access: InputAccess)?
  private var spill: SpillFile?
  /// Each range, and the offset of its copy.
  private var copies: [(range: Range<Int>, offset: Int)] = []
  private var pending: (stream: any InputStream, done: Int)?

  init(_ segment: InputSegment, _ access: InputAccess) throws {
    byteCount = segment.fileByteCount
    // An empty segment keeps the stream from reading ahead into other columns.
    stream = try access.files.open(segment.range(0..<0))
    if stream is any SuspendingStream { remote = (segment, access) }
  }

  init(_ copy: SpooledStream) { (stream, byteCount) = (copy, copy.byteCount) }

  /// Makes ranges readable. After `InputNotReady`, the same call must be repeated.
  func require(_ ranges: [Range<Int>]) throws {
    let ranges = ranges.map { $0.clamped(to: 0..<byteCount) }
    (stream as? S3Stream)?.expect(ranges)
    try ranges.forEach(copy)
  }

  private func copy(_ range: Range<Int>) throws {
    guard let (segment, access) = remote, !range.isEmpty, offset(of: range) == nil else { return }
    let file = try spill ?? SpillFile(in: access.spillFolder)
    spill = file
    if pending == nil { pending = (try access.files.open(segment.range(range)), 0) }
    while let (source, done) = pending, done < range.count {
      var piece: [UInt8] = []
      let start = range.lowerBound + done
      guard try source.append(to: &piece, count: min(range.count - done, 256 << 10), at: start)
      else {
        throw segment.truncated(to: start)
      }
      _ = try unsafe piece.withUnsafeBytes { try unsafe file.append($0) }
      pending?.done += piece.count
    }
    copies.append((range, copies.last.map { $0.offset + $0.range.count } ?? 0))
    pending = nil
  }

  /// Drops the copies.
  func release() { (spill, copies) = (nil, []) }

  private func offset(of range: Range<Int>) -> Int? {
    copies.first { range.clamped(to: $0.range) == range }.map {
      $0.offset + range.lowerBound - $0.range.lowerBound
    }
  }

  /// Returns false if the range is not all there.
  func read(_ range: Range<Int>, into start: UnsafeMutableRawPointer) throws -> Bool {
    if remote != nil {
      let bytes = try offset(of: range).flatMap { try spill?.bytes(at: $0, count: range.count) }
      return unsafe bytes?.copy(from: 0, to: start, atMost: range.count) != nil
    }
    var done = 0
    while done < range.count {
      let count = try unsafe stream.read(
        into: start + done, count: range.count - done, at: range.lowerBound + done)
      guard count > 0 else { return false }
      done += count
    }
    return true
  }
}
