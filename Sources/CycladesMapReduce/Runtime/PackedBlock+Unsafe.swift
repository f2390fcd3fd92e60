internal import CycladesTransport

#if Compression
  internal import CCycladesZstd
#endif

/// The wire form of a block in a compressed shuffle: its whole frame, compressed with Zstandard's
/// fastest level, inside another frame.
enum PackedBlock {
  /// Packs a block's frame.
  static func pack(_ frame: Bytes, job: UInt64, in pool: BufferPool) throws -> Bytes {
    #if Compression
      var name = Frame(.packedBlock, job: job)
      name.extra = UInt64(frame.byteCount)
      let room = ZSTD_compressBound(frame.byteCount)
      return try unsafe DataFrame(name, limit: room, in: pool) { start in
        let size = unsafe frame.withUnsafeBytes {
          unsafe ZSTD_compress(start, room, $0.baseAddress, $0.count, 1)
        }
        guard ZSTD_isError(size) == 0 else { throw outOfMemory(room) }
        return size
      }.bytes
    #else
      return frame
    #endif
  }

  /// Returns the block's original frame. Throws if it is corrupt.
  static func unpack(_ bytes: Bytes, in pool: BufferPool) throws -> Bytes {
    #if Compression
      let packed = try DataFrame(verifying: bytes, .packedBlock)
      guard packed.extra <= Frame.maximumSize else { throw damaged }
      var buffer = try Buffer(minimumCapacity: packed.extra, in: pool)
      unsafe buffer.appendUnsafe(atMost: packed.extra) { start in
        let size = unsafe packed.withPayload {
          unsafe ZSTD_decompress(start, packed.extra, $0.baseAddress, $0.count)
        }
        return ZSTD_isError(size) == 0 ? size : 0
      }
      guard buffer.byteCount == packed.extra else { throw damaged }
      return buffer.freeze()
    #else
      throw damaged
    #endif
  }

  private static let damaged = MapReduceError(
    .protocolViolation, "cannot decompress a shuffle block from another worker")
}

extension Block {
  /// Verifies a received block, compressed or not. Returns nil for other kinds of frame.
  init?(received bytes: Bytes, in pool: BufferPool) throws {
    switch Frame.kind(of: bytes) {
    case .block: try self.init(verifying: bytes)
    case .packedBlock: try self.init(verifying: PackedBlock.unpack(bytes, in: pool))
    default: return nil
    }
  }
}
