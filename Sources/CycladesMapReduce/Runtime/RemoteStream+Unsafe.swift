internal import DequeModule
internal import CycladesTransport

/// An input file read from the driver, with read-ahead.
final class RemoteStream: SuspendingStream {
  private weak var link: DriverLink?
  private let segment: InputSegment
  private var id = 0
  /// The offsets of the next byte to return, the next byte to request, and the end of the file once
  /// it is known.
  private var position = 0
  private var asked = 0
  private var end = Int.max
  private var pieces: Deque<DataFrame> = []
  private var usedOfFirst = 0
  private var failure: (any Error)?

  /// The number of pieces to read ahead.
  private static let ahead = 4

  init(_ link: DriverLink, _ segment: InputSegment) {
    self.link = link
    self.segment = segment
  }

  deinit { link?.forget(stream: id) }

  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
    if let failure { throw failure }
    if offset != position || id == 0 { begin(at: offset) }
    ask()
    guard let first = pieces.first else {
      if position >= end { return 0 }
      throw InputNotReady()
    }
    let taken = min(count, first.count - usedOfFirst)
    unsafe first.withPayload { bytes in
      if let base = bytes.baseAddress {
        unsafe start.copyMemory(from: base + usedOfFirst, byteCount: taken)
      }
    }
    usedOfFirst += taken
    position += taken
    if usedOfFirst == first.count {
      pieces.removeFirst()
      usedOfFirst = 0
      ask()
    }
    return taken
  }

  /// Does nothing: the driver checks the file for changes with every piece.
  func finish() {}

  /// The limit of read-ahead: slightly past the segment, to include the end of its last record.
  private var horizon: Int {
    min(segment.fileByteCount, segment.offset + segment.byteCount + SplitReader.tail)
  }

  private func begin(at offset: Int) {
    link?.forget(stream: id)
    id = link?.open(self) ?? 0
    (position, asked, end) = (offset, offset, .max)
    pieces = []
    usedOfFirst = 0
  }

  private func ask() {
    let limit = position + RemoteStream.ahead * DataFrame.pieceBytes
    while asked < end, asked < limit, asked < horizon || asked == position {
      link?.ask(stream: id, path: segment.path, offset: asked, count: DataFrame.pieceBytes)
      asked += DataFrame.pieceBytes
    }
  }

  /// Buffers a piece. Pieces arrive in request order.
  func take(_ piece: DataFrame) {
    if piece.count < DataFrame.pieceBytes { end = min(end, piece.extra + piece.count) }
    if piece.count > 0 { pieces.append(piece) }
  }

  func fail(_ error: any Error) { failure = error }
}

/// A part that is streamed to the driver, which writes it.
final class RemotePart: PartFile {
  private weak var link: DriverLink?
  private let name: Attempt
  private var sent = 0
  private var acknowledged = 0
  private var isComplete = false
  private var failure: (any Error)?

  /// The number of unacknowledged pieces at which the reduce pauses.
  private static let window = 16
  /// The hard limit. A reduce cannot pause within a key, so one key's output is buffered in memory.
  private static let unacknowledgedMax = (512 << 20) / DataFrame.pieceBytes

  init(_ link: DriverLink, _ name: Attempt) {
    self.link = link
    self.name = name
  }

  deinit { link?.forget(name, isKept: isComplete) }

  func append(_ bytes: UnsafeRawBufferPointer) throws {
    if let failure { throw failure }
    guard sent - acknowledged < Self.unacknowledgedMax else {
      throw MapReduceError(
        .memory,
        "one key produced more than 512 MiB of output, the limit for a job on a cluster; spread "
          + "the output over more keys")
    }
    var rest = unsafe bytes
    while unsafe !rest.isEmpty {
      let count = min(rest.count, DataFrame.pieceBytes)
      try unsafe link?.send(
        UnsafeRawBufferPointer(rebasing: rest[..<count]), of: name, sequence: sent)
      sent += 1
      unsafe rest = UnsafeRawBufferPointer(rebasing: rest[count...])
    }
  }

  func finish(_ info: PartInfo, syncs: Bool) throws {
    if let failure { throw failure }
    link?.send(named: .partEnd, name) {
      $0.sequence = sent
      $0.payload = info.payload
    }
  }

  /// Whether more may be written now.
  func hasRoom() throws -> Bool {
    if let failure { throw failure }
    return sent - acknowledged < RemotePart.window
  }

  /// Whether the driver has the whole part on disk.
  func isKept() throws -> Bool {
    if let failure { throw failure }
    return isComplete
  }

  func kept(pieces: Int, isAll: Bool) {
    acknowledged = max(acknowledged, pieces)
    isComplete = isComplete || isAll
  }

  func fail(_ error: any Error) { failure = error }
}
