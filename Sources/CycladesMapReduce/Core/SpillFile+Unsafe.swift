internal import CycladesReplication
internal import Glibc
internal import CycladesTransport

/// An unlinked file, appended to by one thread and read by any.
final class SpillFile {
  private let path: String
  private let file: Int32
  private var end = 0

  init(in folder: String) throws {
    path = "\(folder)/.spill-\(String(UInt64.random(in: 0...(.max)), radix: 36))"
    file = unsafe open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard file >= 0 else { throw Files.failed(.spill, "create a spill file in", folder) }
    unsafe unlink(path)
  }

  deinit { close(file) }

  /// Appends bytes and returns where they lie.
  func append(_ bytes: UnsafeRawBufferPointer) throws -> Int {
    let offset = end
    var written = 0
    while written < bytes.count {
      let count = unsafe pwrite(
        file, bytes.baseAddress.unsafelyUnwrapped + written, bytes.count - written,
        off_t(offset + written))
      if count < 0 && errno == EINTR { continue }
      guard count > 0 else { throw Files.failed(.spill, "spill to", path) }
      written += count
    }
    end += bytes.count
    return offset
  }

  /// Reads a range of the file into an array.
  func bytes(at offset: Int, count: Int) throws -> [UInt8] {
    try unsafe [UInt8](unsafeUninitializedCapacity: count) { room, done in
      while done < count {
        let result = unsafe pread(
          file, room.baseAddress.unsafelyUnwrapped + done, count - done, off_t(offset + done))
        if result < 0 && errno == EINTR { continue }
        guard result > 0 else { throw Files.failed(.spill, "read back", path) }
        done += result
      }
    }
  }

  func read(offset: Int, byteCount: Int, in pool: BufferPool) throws -> Bytes {
    var buffer = try Buffer(minimumCapacity: byteCount, in: pool)
    var done = 0
    while done < byteCount {
      var count = 0
      unsafe buffer.appendUnsafe(atMost: byteCount - done) { start in
        count = unsafe pread(file, start, byteCount - done, off_t(offset + done))
        return max(0, count)
      }
      if count < 0 && errno == EINTR { continue }
      guard count > 0 else { throw Files.failed(.spill, "read back", path) }
      done += count
    }
    return buffer.freeze()
  }
}
