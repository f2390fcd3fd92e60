internal import CycladesTransport
import Glibc

/// Holds one thread's sealed blocks, in memory up to a limit and then in a spill file. Merged runs
/// get separate files, which are freed with them.
///
/// Files are unlinked on creation, so they disappear however the process ends.
final class BlockStore {
  let pool: BufferPool
  let folder: String
  private let limit: Int
  private let usage: Usage
  private var residentBytes = 0 {
    didSet { usage.byteCount += residentBytes - oldValue }
  }
  private var file: SpillFile?
  /// Bytes that were written to files.
  private(set) var spilledBytes = 0

  /// The bytes in memory of all stores that share a limit.
  final class Usage { var byteCount = 0 }

  /// - Parameters:
  ///   - pool: Provides the buffers for blocks that are read back.
  ///   - folder: The folder for spill files.
  ///   - limit: The maximum bytes of blocks in memory.
  ///   - usage: Shared by the stores of a worker's jobs.
  init(pool: BufferPool, folder: String, limit: Int, usage: Usage = Usage()) {
    self.usage = usage
    self.pool = pool
    self.folder = folder
    self.limit = limit
  }

  deinit { usage.byteCount -= residentBytes }

  /// Creates a spill file, which lives as long as any of its blocks.
  func newFile() throws -> SpillFile { try SpillFile(in: folder) }

  /// The file for blocks that do not fit in memory.
  func sharedFile() throws -> SpillFile {
    let shared = try file ?? newFile()
    file = shared
    return shared
  }

  /// Stores a block in the given file. Without one, the block stays in memory if there is room.
  func keep(_ frame: Bytes, in named: SpillFile? = nil) throws -> StoredBlock {
    if named == nil && usage.byteCount + frame.byteCount <= limit {
      residentBytes += frame.byteCount
      return .resident(frame)
    }
    let file = try named ?? sharedFile()
    spilledBytes += frame.byteCount
    let offset = try unsafe frame.withUnsafeBytes { try unsafe file.append($0) }
    return .spilled(file, offset: offset, byteCount: frame.byteCount)
  }

  /// Keeps a block that can be fetched again, but only while memory is at most half full.
  func keepIfRoom(_ frame: Bytes) -> StoredBlock? {
    guard usage.byteCount + frame.byteCount <= limit / 2 else { return nil }
    residentBytes += frame.byteCount
    return .resident(frame)
  }

  /// Releases a block's memory. Disk space is freed when the whole file is closed.
  func release(_ block: StoredBlock) {
    if case .resident(let frame) = block { residentBytes -= frame.byteCount }
  }
}

/// A sealed block, wherever it is.
enum StoredBlock {
  case resident(Bytes)
  case spilled(SpillFile, offset: Int, byteCount: Int)

  var byteCount: Int {
    switch self {
    case .resident(let frame): frame.byteCount
    case .spilled(_, _, let byteCount): byteCount
    }
  }

  /// Whether reading it takes memory that is not accounted for yet.
  var isSpilled: Bool { if case .spilled = self { true } else { false } }

  /// The block's bytes, read back if need be.
  func frame(in pool: BufferPool) throws -> Bytes {
    switch self {
    case .resident(let frame): return frame
    case .spilled(let file, let offset, let byteCount):
      return try file.read(offset: offset, byteCount: byteCount, in: pool)
    }
  }
}
