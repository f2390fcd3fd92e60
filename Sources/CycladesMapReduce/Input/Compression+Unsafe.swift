#if Compression
  internal import CCycladesZlib
  internal import CCycladesZstd
#endif

/// The compression of an input file.
enum InputCoding: Int, Hashable, Sendable {
  case plain, gzip, zstd, bzip2, lz4

  /// Guesses by file extension, ignoring case. For text, the content decides: see `FileKind`.
  init(path: String) {
    let end = path.suffix(4).lowercased()
    self = end.hasSuffix(".gz") ? .gzip : end == ".zst" ? .zstd : .plain
  }

}

#if Compression
  /// Decompresses one or more gzip or zlib members. Zero padding, which tapes and disk images add,
  /// is ignored.
  @safe final class GzipStream: InputStream {
    private var input: CompressedInput
    private var state = unsafe z_stream()
    /// Initially true, because a valid file has at least one member.
    private var isInsideMember = true
    private var isAfterMember = false

    init(_ path: String, _ file: any InputStream) throws {
      input = CompressedInput(path, file)
      let result = unsafe inflateInit2_(
        &state, 15 + 32, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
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
      // For `zstd --long=31`. A window takes memory only as far as it is filled.
      unsafe ZSTD_DCtx_setParameter(state, ZSTD_d_windowLogMax, 31)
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
  /// Whether a file's first bytes inflate as zlib, whose magic number also occurs in text.
  static func isZlib(_ head: [UInt8]) -> Bool {
    guard head.count > 7, head[0] == 0x78, [0x01, 0x5E, 0x9C, 0xDA].contains(head[1]) else {
      return false
    }
    #if Compression
      var output = [UInt8](repeating: 0, count: 16 << 10)
      var count = uLongf(output.count)
      let result = unsafe uncompress(&output, &count, head, uLong(head.count))
      // 78 9C begins no text, so such a file is damaged if it inflates only in part.
      return result == Z_OK || count == output.count || (head[1] == 0x9C && count > 0)
    #else
      return head[1] == 0x9C
    #endif
  }

  /// Wraps a file in the decompressor for this coding.
  func decode(_ file: any InputStream, path: String) throws -> any InputStream {
    switch self {
    case .plain: return file
    #if Archives
      case .bzip2: return Bzip2Stream(path, file)
      case .lz4: return try LZ4Stream(path, file)
    #else
      case .bzip2, .lz4:
        throw MapReduceError(
          .input,
          "input '\(path)' is a \(self) file; unpack it, or rebuild this program with the "
            + "Archives trait")
    #endif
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
