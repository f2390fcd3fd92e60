extension InputStream {
  /// Appends up to `count` bytes to an array. Returns false at the end of the stream.
  func append(to bytes: inout [UInt8], count: Int, at offset: Int) throws -> Bool {
    let piece = try unsafe [UInt8](unsafeUninitializedCapacity: count) { room, filled in
      filled = try unsafe read(into: room.baseAddress.unsafelyUnwrapped, count: count, at: offset)
    }
    bytes += piece
    return !piece.isEmpty
  }
}

/// A stream whose first bytes can be examined before it is read.
final class PeekedStream: InputStream {
  private(set) var head: [UInt8] = []
  /// Whether `head` reaches the end of the stream.
  private(set) var isComplete = false
  /// The source of the bytes after the head, if it is another one.
  var rest: (any InputStream)?
  private let source: any InputStream
  private let origin: Int
  private let end: Int
  private let expansion: ExpansionLimit?

  /// The stream's offset 0 is `origin` in the source, and the head never passes the source's `end`.
  init(
    _ source: any InputStream, origin: Int = 0, end: Int = .max, expansion: ExpansionLimit? = nil
  ) {
    self.source = source
    self.origin = origin
    self.end = end
    self.expansion = expansion
  }

  /// Extends the head to `count` bytes, before the first read. May throw `InputNotReady`.
  func peek(_ count: Int) throws {
    while !isComplete, head.count < count {
      let offset = origin + head.count
      let wanted = min(count - head.count, end - offset, 1 << 20)
      let more = try wanted > 0 && source.append(to: &head, count: wanted, at: offset)
      isComplete = !more || origin + head.count == end
      try expansion?.add(origin + head.count - offset)
    }
  }

  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
    if offset < head.count { return unsafe head.copy(from: offset, to: start, atMost: count) }
    if isComplete { return 0 }
    let found = try unsafe (rest ?? source).read(into: start, count: count, at: origin + offset)
    try expansion?.add(found)
    return found
  }

  func finish() throws { try source.finish() }
}

/// A copy of a stream in a spill file, which can be read in any order and without waiting.
final class SpooledStream: InputStream {
  private let file: SpillFile
  private(set) var byteCount = 0

  init(in folder: String) throws { file = try SpillFile(in: folder) }

  /// After `InputNotReady`, the next call resumes.
  func copy(_ source: any InputStream) throws {
    var piece: [UInt8] = []
    while try source.append(to: &piece, count: 256 << 10, at: byteCount) {
      _ = try unsafe piece.withUnsafeBytes { try unsafe file.append($0) }
      byteCount += piece.count
      piece.removeAll(keepingCapacity: true)
    }
  }

  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
    let bytes = try file.bytes(at: offset, count: max(0, min(count, byteCount - offset)))
    return unsafe bytes.copy(from: 0, to: start, atMost: count)
  }

  func finish() {}
}

/// Text whose lines end in CR, with LF in its place. Offsets stay the same, so it can be split.
final class CarriageReturnStream: InputStream {
  private let source: PeekedStream

  /// Nil unless the lines of the head end in CR alone. Elsewhere a lone CR is content, as in the
  /// log of a progress bar.
  init?(_ source: PeekedStream) {
    let lines = source.head.dropLast(2).prefix { $0 != .lineFeed }
    guard lines.count == source.head.count - 2, lines.contains(.carriageReturn) else { return nil }
    self.source = source
  }

  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
    let found = try unsafe source.read(into: start, count: count, at: offset)
    let bytes = unsafe start.assumingMemoryBound(to: UInt8.self)
    for index in 0..<found where unsafe bytes[index] == .carriageReturn {
      unsafe bytes[index] = .lineFeed
    }
    return found
  }

  func finish() throws { try source.finish() }
}
