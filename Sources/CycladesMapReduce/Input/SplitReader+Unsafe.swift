internal import CCycladesRows
internal import CCycladesShuffle
import Glibc

/// Reads a split as windows of whole records.
///
/// The boundary rule: a record belongs to the segment in which its first byte lies. So a segment
/// that does not begin its file is read from one byte before its start and skips to the first
/// record end found there; and its last record is read to its end, wherever that is. Every record
/// of a file is in exactly one segment, however the file is cut.
///
///   file     aaaa n bbbbbbbbbbbb n cc n          n = a byte that ends records
///   cut               |
///   segment  [aaaa n bbbbbbbbbbbb n]   and   [cc n]
///
/// Records of a fixed size need no skipping, since they are cut between records; and files whose
/// records cannot be found from the middle, as in CSV or compressed ones, are one segment.
///
/// Window boundaries depend only on the input, not on how its bytes arrive, because a job combines
/// per window and every attempt at a task must give the same output.
///
/// Windows are read by `pread` into memory that is used over and over and stays in the cache;
/// mapping the file instead costs a page fault per 64 KiB, and a file that shrinks would kill the
/// process.
@safe final class SplitReader {
  private let region: Region
  private let format: RecordFormat
  private let recordLimit: Int
  private let members: SplitMembers
  private var stream: (any InputStream)?
  private var name = ""
  private var isStored = true
  /// Bytes `from ..< to` of the region are read and not consumed; `base` is the offset in the file
  /// of the region's first byte.
  private var base = 0
  private var from = 0
  private var to = 0
  /// The file offset up to which the region must be filled before it is scanned.
  private var wanted = 0
  private var skipping = false
  /// The end offsets of the segment and the file. For a compressed file they are unknown until
  /// reached.
  private var segmentEnd = 0
  private var fileEnd = 0

  /// The number of bytes past the segment's end that are read with its last window.
  static let tail = 64 << 10
  /// In a small cgroup, an endless record must be refused before the kernel kills the process.
  static let affordableRecordLimit = min(
    MemoryShare.recordLimit, MemoryShare.affordable(processes: 1))
  private let windowBytes: Int

  init(
    _ split: InputSplit, format: RecordFormat, region: Region,
    access: InputAccess = InputAccess(), windowBytes: Int = 512 << 10,
    recordLimit: Int = SplitReader.affordableRecordLimit
  ) {
    members = SplitMembers(split, access, isText: format.isText)
    self.format = format
    self.region = region
    self.recordLimit = recordLimit
    self.windowBytes = windowBytes
  }

  /// Where the next window begins, or the last one ended.
  var position: InputPosition { InputPosition(path: name, offset: base + from) }

  /// Calls `body` with the next window of whole records, including their terminators and followed
  /// by 16 readable bytes. Returns false at the end of the split. May throw `InputNotReady`.
  func withNextWindow(_ body: (UnsafeRawBufferPointer) throws -> Void) throws -> Bool {
    while true {
      if stream == nil, try !openNext() { return false }
      if let end = try fillWindow() {
        let window = unsafe UnsafeRawBufferPointer(
          start: region.start + from, count: end - from)
        if unsafe !window.isEmpty {
          try unsafe body(window)
          from = end
          return true
        }
      }
      stream = nil
    }
  }

  private func openNext() throws -> Bool {
    guard let member = try members.next() else { return false }
    let segment = members.segment
    (name, isStored) = (member.name, member.isStored)
    stream =
      format.endsAtAnySpace ? member.stream : CarriageReturnStream(member.stream) ?? member.stream
    skipping = segment.offset > member.start && format.cutUnit == 1
    base = skipping ? segment.offset - 1 : max(segment.offset, member.start)
    from = 0
    to = 0
    wanted = base
    segmentEnd = isStored ? segment.offset + segment.byteCount : .max
    fileEnd = isStored ? segment.fileByteCount : .max
    return true
  }

  /// Reads until the region holds whole records of the segment. Returns where they end, or nil when
  /// the segment has no more.
  private func fillWindow() throws -> Int? {
    guard base + from < segmentEnd else { return nil }
    // Do not move a partly filled window, or a retry would choose a different boundary.
    if base + to >= wanted { moveToFront() }
    while true {
      try fill()
      if skipping, let start = recordEnd(after: from) {
        skipping = false
        from = start
        if base + from >= segmentEnd { return nil }
      } else if skipping {
        // No terminator yet, so the segment's first record starts later.
        if base + to >= segmentEnd { return nil }
        base += to
        from = 0
        to = 0
      }
      if !skipping, to > from {
        if base + to >= segmentEnd {
          if format.cutUnit != 1 { return try lastWindow() }
          // The last record is the one that holds the segment's last byte.
          if let end = recordEnd(after: max(from, segmentEnd - 1 - base)) { return end }
          if base + to == fileEnd { return to }
        } else if let end = lastRecordEnd() {
          return end
        }
      } else if base + to >= segmentEnd {
        return nil
      }
      try wantMore()
    }
  }

  private func moveToFront() {
    guard from > 0 else { return }
    unsafe region.start.copyMemory(from: region.start + from, byteCount: to - from)
    base += from
    to -= from
    from = 0
  }

  private func wantMore() throws {
    // A record larger than the window doubles what is read at a time.
    var end = format.cutUnit == 1 ? fileEnd : segmentEnd
    // Past the segment, only the end of its last record is needed, and that is usually near.
    if base + to < segmentEnd { end = min(end - SplitReader.tail, segmentEnd) + SplitReader.tail }
    let want = min(max(windowBytes, to), end - base - to)
    guard to + want <= recordLimit + windowBytes, region.ensure(to + want + 64) else {
      throw MapReduceError(.input, "\(position): a record is larger than \(recordLimit) bytes")
    }
    wanted = base + to + want
  }

  /// Reads up to `wanted`. After `InputNotReady`, the next call resumes where this one stopped.
  private func fill() throws {
    while base + to < wanted {
      let count =
        try unsafe stream?.read(into: region.start + to, count: wanted - base - to, at: base + to)
        ?? 0
      if count == 0 && !isStored {
        segmentEnd = base + to
        fileEnd = segmentEnd
        wanted = segmentEnd
        return
      }
      guard count > 0 else { throw members.segment.truncated(to: base + to) }
      to += count
    }
  }

  /// Returns the end of the last window, for formats whose segments end at a record boundary.
  private func lastWindow() throws -> Int {
    if case .separated = format { return to }
    let end = lastRecordEnd() ?? from
    guard end == to else {
      throw MapReduceError(
        .input, "\(name) at byte \(base + end): the last record is incomplete")
    }
    return end
  }

  /// One past the first byte at or after `index` that ends a record.
  private func recordEnd(after index: Int) -> Int? {
    let text = unsafe region.start.assumingMemoryBound(to: UInt8.self)
    let past = unsafe cyc_text_skip(text + index, to - index, format.endsAtAnySpace ? 1 : 0)
    return past == 0 ? nil : index + past
  }

  /// One past the last byte read that ends a record.
  private func lastRecordEnd() -> Int? {
    let text = unsafe region.start.assumingMemoryBound(to: UInt8.self)
    let past: Int
    switch format {
    case .line, .lines, .text:
      past = unsafe cyc_text_cut(text + from, to - from, format.endsAtAnySpace ? 1 : 0)
    case .separated(let separator):
      past = lastSkip {
        let row = unsafe cyc_csv_record(text + $0, UInt32(Int32(clamping: $1)), separator)
        return row.is_terminated ? Int(row.next) : 0
      }
    case .fixed(let byteCount): past = (to - from) / byteCount * byteCount
    case .lengthPrefixed:
      past = lastSkip { index, count in
        guard count >= 4 else { return 0 }
        let prefix = unsafe region.start + index
        let length = unsafe RawSpan(_unsafeStart: prefix, byteCount: 4).prefixedLength(at: 0)
        return count - 4 >= length ? 4 + length : 0
      }
    }
    return past == 0 ? nil : from + past
  }

  /// Returns the total length of the whole records in the buffer.
  private func lastSkip(_ skip: (_ index: Int, _ count: Int) -> Int) -> Int {
    var index = from
    while index < to {
      let length = skip(index, to - index)
      if length == 0 { break }
      index += length
    }
    return index - from
  }
}
