#if Archives
  internal import CCycladesArchive

  // libarchive takes an empty frame or a damaged later header of these formats for the end.

  /// bzip2, of one or more streams.
  @safe final class Bzip2Stream: InputStream {
    private var input: CompressedInput
    private var state = unsafe bz_stream()
    private var isInsideStream = false

    init(_ path: String, _ file: any InputStream) { input = CompressedInput(path, file) }

    deinit { if isInsideStream { unsafe BZ2_bzDecompressEnd(&state) } }

    func finish() throws { try input.file.finish() }

    func read(into start: UnsafeMutableRawPointer, count: Int, at _: Int) throws -> Int {
      while true {
        let more = try input.fill()
        if !isInsideStream {
          guard more else { return 0 }
          guard input.skipZeros() else { continue }
          guard unsafe BZ2_bzDecompressInit(&state, 0, 0) == BZ_OK else {
            throw outOfMemory(4 << 20)
          }
          isInsideStream = true
        }
        let (next, room) = (input.next, min(count, 1 << 30))
        unsafe state.next_out = start.assumingMemoryBound(to: CChar.self)
        unsafe (state.avail_out, state.avail_in) = (UInt32(room), UInt32(input.filled - next))
        let result = unsafe input.bytes.withUnsafeMutableBytes {
          unsafe state.next_in = ($0.baseAddress.unsafelyUnwrapped + next).assumingMemoryBound(
            to: CChar.self)
          return unsafe BZ2_bzDecompress(&state)
        }
        input.next = unsafe input.filled - Int(state.avail_in)
        guard result >= 0 else { throw input.corrupt("invalid bzip2 data") }
        isInsideStream = result != BZ_STREAM_END
        if !isInsideStream { unsafe BZ2_bzDecompressEnd(&state) }
        if unsafe state.avail_out < room { return unsafe room - Int(state.avail_out) }
        if !more, isInsideStream { throw input.corrupt("unexpected end of file") }
      }
    }
  }

  /// LZ4, of any number of standard, skippable and legacy frames.
  @safe final class LZ4Stream: InputStream {
    private var input: CompressedInput
    private var context: OpaquePointer?
    private var isInsideFrame = false
    private var isLegacy = false
    /// A magic number, or a legacy block with its size, as far as it has arrived.
    private var gathered: [UInt8] = []
    private var block: (bytes: [UInt8], taken: Int) = ([], 0)

    private static let legacyMagic = 0x184C_2102
    private static let legacyBytes: Int32 = 8 << 20

    init(_ path: String, _ file: any InputStream) throws {
      input = CompressedInput(path, file)
      guard unsafe LZ4F_createDecompressionContext(&context, UInt32(LZ4F_VERSION)) == 0 else {
        throw outOfMemory(4096)
      }
    }

    deinit { unsafe LZ4F_freeDecompressionContext(context) }

    func finish() throws { try input.file.finish() }

    func read(into start: UnsafeMutableRawPointer, count: Int, at _: Int) throws -> Int {
      while block.taken == block.bytes.count {
        if isInsideFrame {
          let more = try input.fill()
          let (used, given) = try unsafe decompress(
            input.bytes[input.next..<input.filled], start, count)
          input.next += used
          if given > 0 { return given }
          if !more, isInsideFrame { throw input.corrupt("unexpected end of file") }
          continue
        }
        guard try gather(4) else { return 0 }
        let word = gathered[..<4].reversed().reduce(0) { $0 << 8 | Int($1) }
        if isLegacy, word <= LZ4_compressBound(Self.legacyBytes) {
          try readLegacyBlock(word)
        } else {
          isLegacy = word == Self.legacyMagic
          if !isLegacy { _ = try unsafe decompress(gathered[...], start, count) }
        }
        gathered = []
      }
      let taken = unsafe block.bytes.copy(from: block.taken, to: start, atMost: count)
      block.taken += taken
      return taken
    }

    /// Returns false at the end of the file.
    private func gather(_ count: Int) throws -> Bool {
      while gathered.count < count, try input.fill() {
        let piece = input.bytes[input.next..<input.filled].prefix(count - gathered.count)
        gathered += piece
        input.next += piece.count
      }
      guard gathered.isEmpty || gathered.count >= count else {
        throw input.corrupt("unexpected end of file")
      }
      return !gathered.isEmpty
    }

    private func decompress(
      _ bytes: ArraySlice<UInt8>, _ start: UnsafeMutableRawPointer, _ room: Int
    ) throws -> (used: Int, given: Int) {
      var (used, given) = (bytes.count, room)
      let result = unsafe bytes.withUnsafeBytes {
        unsafe LZ4F_decompress(context, start, &given, $0.baseAddress, &used, nil)
      }
      guard LZ4F_isError(result) == 0 else {
        throw input.corrupt(unsafe String(cString: LZ4F_getErrorName(result)))
      }
      isInsideFrame = result != 0
      return (used, given)
    }

    private func readLegacyBlock(_ size: Int) throws {
      _ = try gather(4 + size)
      var bytes = [UInt8](repeating: 0, count: Int(Self.legacyBytes))
      let count = unsafe LZ4_decompress_safe(
        [UInt8](gathered[4...]), &bytes, Int32(size), Self.legacyBytes)
      guard count >= 0 else { throw input.corrupt("invalid lz4 block") }
      bytes.removeLast(bytes.count - Int(count))
      block = (bytes, 0)
    }
  }
#endif
