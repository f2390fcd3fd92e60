import Glibc

#if Compression
  internal import CZlib
  internal import CZstd
#endif

/// The compression of an input file.
enum InputCoding: Int, Hashable, Sendable {
  case plain, gzip, zstd

  /// Chooses by file extension, ignoring case.
  init(path: String) {
    let end = path.suffix(4).lowercased()
    self = end.hasSuffix(".gz") ? .gzip : end == ".zst" ? .zstd : .plain
  }

  /// Detects compressed data by its magic number. Returns the compressor's name and advice for the
  /// user, or nil for plain text.
  static func hidden(in start: [UInt8]) -> (program: String, advice: String)? {
    if start.starts(with: [0x1F, 0x8B, 0x08]) { return ("gzip", "rename it to end in '.gz'") }
    if start.starts(with: [0x28, 0xB5, 0x2F, 0xFD]) {
      return ("zstd", "rename it to end in '.zst'")
    }
    if start.starts(with: "BZh".utf8) && start.dropFirst(4).starts(with: "1AY&SY".utf8) {
      return ("bzip2", "decompress it first")
    }
    if start.starts(with: [0xFD] + "7zXZ\0".utf8) { return ("xz", "decompress it first") }
    return nil
  }

  /// Whether this build has the Compression trait.
  static var isCompressionBuilt: Bool {
    #if Compression
      true
    #else
      false
    #endif
  }
}

/// Thrown when input has not arrived yet. No state has changed, and the caller retries later.
struct InputNotReady: Error {}

/// A provider of input files.
protocol FileSource: AnyObject {
  /// Opens the file of a segment, without decompressing it.
  func open(_ segment: InputSegment) throws -> any InputStream
}

/// Files of this machine.
final class LocalFiles: FileSource {
  func open(_ segment: InputSegment) throws -> any InputStream { try PlainStream(segment) }
}

/// The bytes of an input file, raw or decompressed.
protocol InputStream: AnyObject {
  /// Reads up to `count` bytes at `offset`, and returns 0 only at the end. A decompressing stream
  /// must be read sequentially. May throw `InputNotReady`.
  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int

  /// Called after the last read. Throws if the file was rewritten meanwhile.
  func finish() throws
}

/// A file read by `pread`.
final class PlainStream: InputStream {
  private let segment: InputSegment
  private let file: Int32

  init(_ segment: InputSegment) throws {
    self.segment = segment
    file = try Files.openInput(segment.path, segment.identity)
  }

  /// Takes ownership of an open file descriptor.
  init(_ segment: InputSegment, file: Int32) {
    self.segment = segment
    self.file = file
  }

  deinit { close(file) }

  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
    while true {
      let result = unsafe pread(file, start, count, off_t(offset))
      if result >= 0 { return result }
      guard errno == EINTR else { throw Files.failed(.input, "read input", segment.path) }
    }
  }

  func finish() throws { try Files.checkInput(file, segment.path, segment.identity) }
}

#if Compression
  /// The input buffer of a decompressor.
  private struct CompressedInput {
    let file: any InputStream
    let path: String
    var bytes = [UInt8](repeating: 0, count: 256 << 10)
    var next = 0
    var filled = 0
    private var offset = 0

    init(_ path: String, _ file: any InputStream) {
      self.file = file
      self.path = path
    }

    /// Refills the buffer if it is empty. Returns false at the end of the file.
    mutating func fill() throws -> Bool {
      if next < filled { return true }
      let position = offset
      // Nothing changes when this throws.
      let count = try unsafe bytes.withUnsafeMutableBytes {
        unsafe try file.read(into: $0.baseAddress.unsafelyUnwrapped, count: $0.count, at: position)
      }
      next = 0
      filled = count
      offset += count
      return count > 0
    }

    /// Skips zero bytes. Returns false if that empties the buffer.
    mutating func skipZeros() -> Bool {
      while next < filled && bytes[next] == 0 { next += 1 }
      return next < filled
    }

    func corrupt(_ reason: String) -> MapReduceError {
      MapReduceError(
        .input, "input '\(path)' is corrupt before byte \(offset - filled + next): \(reason)")
    }
  }

  /// Decompresses one or more gzip members. Zero padding, which tapes and disk images add, is
  /// ignored.
  @safe final class GzipStream: InputStream {
    private var input: CompressedInput
    private var state = unsafe z_stream()
    /// Initially true, because a valid file has at least one member.
    private var isInsideMember = true
    private var isAfterMember = false

    init(_ path: String, _ file: any InputStream) throws {
      input = CompressedInput(path, file)
      let result = unsafe inflateInit2_(
        &state, 15 + 16, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
      guard result == Z_OK else { throw outOfMemory(64 << 10) }
    }

    deinit { unsafe inflateEnd(&state) }

    func finish() throws { try input.file.finish() }

    func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
      while true {
        guard try input.fill() else {
          guard !isInsideMember else { throw input.corrupt("unexpected end of file") }
          return 0
        }
        if isAfterMember && !input.skipZeros() { continue }
        let (next, available) = (input.next, input.filled - input.next)
        let room = min(count, 1 << 30)
        unsafe state.next_out = start.assumingMemoryBound(to: UInt8.self)
        unsafe state.avail_out = UInt32(room)
        let result = unsafe input.bytes.withUnsafeMutableBufferPointer { bytes in
          unsafe state.next_in = bytes.baseAddress.unsafelyUnwrapped + next
          unsafe state.avail_in = UInt32(available)
          return unsafe inflate(&state, Z_NO_FLUSH)
        }
        let taken = unsafe available - Int(state.avail_in)
        input.next += taken
        isInsideMember = result != Z_STREAM_END
        isAfterMember = !isInsideMember
        if isAfterMember {
          unsafe inflateReset(&state)
        } else if result != Z_OK && result != Z_BUF_ERROR {
          throw input.corrupt(unsafe state.msg.map { unsafe String(cString: $0) } ?? "not gzip")
        }
        let given = unsafe room - Int(state.avail_out)
        if given > 0 { return given }
      }
    }
  }

  /// Zstandard, of one or more frames.
  @safe final class ZstdStream: InputStream {
    private var input: CompressedInput
    private let state: OpaquePointer
    /// Initially true, because a valid file has at least one frame.
    private var isInsideFrame = true

    init(_ path: String, _ file: any InputStream) throws {
      input = CompressedInput(path, file)
      guard let state = unsafe ZSTD_createDCtx() else { throw outOfMemory(128 << 10) }
      unsafe self.state = state
    }

    deinit { unsafe ZSTD_freeDCtx(state) }

    func finish() throws { try input.file.finish() }

    func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
      while true {
        // The decompressor may have buffered output even when there is no more input.
        let more = try input.fill()
        guard more || isInsideFrame else { return 0 }
        var output = unsafe ZSTD_outBuffer(dst: start, size: count, pos: 0)
        let (next, filled) = (input.next, input.filled)
        var used = next
        let result = unsafe input.bytes.withUnsafeBytes { bytes in
          var source = unsafe ZSTD_inBuffer(src: bytes.baseAddress, size: filled, pos: next)
          defer { unsafe used = source.pos }
          return unsafe ZSTD_decompressStream(state, &output, &source)
        }
        input.next = used
        guard ZSTD_isError(result) == 0 else {
          throw input.corrupt(unsafe String(cString: ZSTD_getErrorName(result)))
        }
        isInsideFrame = result != 0
        let given = unsafe output.pos
        if given > 0 { return given }
        if !more { throw input.corrupt("unexpected end of file") }
      }
    }
  }
#endif

extension InputCoding {
  /// Wraps a file in the decompressor for this coding.
  func decode(_ file: any InputStream, path: String) throws -> any InputStream {
    switch self {
    case .plain: return file
    #if Compression
      case .gzip: return try GzipStream(path, file)
      case .zstd: return try ZstdStream(path, file)
    #else
      case .gzip, .zstd:
        throw MapReduceError(
          .input,
          "cannot read compressed input '\(path)'; decompress it, or rebuild this program with "
            + "the Compression trait")
    #endif
    }
  }
}
