internal import CycladesSupport
internal import CycladesTransport

/// One thread's share of a process's memory budget, and what it is spent on.
///
///   pairs    table or log of the running task, with what sorting it takes     3/8
///   blocks   map outputs that are kept in memory; the others are spilled      3/8
///   pieces   blocks read back from disk or from other workers for a merge     1/8
///
/// The rest covers input windows, output buffers and allocation granularity. A Parquet reader or
/// writer takes its memory from the blocks, whose amount does not affect what a map task writes.
struct MemoryShare: Hashable, Sendable {
  /// The most bytes of one record, and of the lines that reduce writes in one step.
  static let recordLimit = 1 << 30

  /// What a thread sets aside for the footer and pages of the Parquet file that it reads, and later
  /// for the row group that it writes.
  private static let parquetBytes = 32 << 20

  let byteCount: Int
  /// The limit on the pages of one Parquet file. It follows the whole budget, so that the number of
  /// threads never decides whether a file can be read.
  let pageBytesMax: Int

  /// From this budget on a map task gives the same blocks, however much more there is: it flushes
  /// at `MapWork.flushLimit`, and blocks have their full size.
  static let ample = 300 << 20

  /// Throws if a budget is out of range.
  static func check(budget: Int, least: Int = 64 << 20) throws {
    guard (least...1 << 44).contains(budget) else {
      throw MapReduceError(.usage, "memory must be \(least >> 20) MiB to 16 TiB")
    }
  }

  /// The largest budget that each of so many processes can have, in the cgroup or on the machine.
  static func affordable(processes: Int, _ limits: SystemLimits = SystemLimits()) -> Int {
    max(64 << 20, (limits.memoryBytes ?? .max) / 4 * 3 / max(1, processes) - (64 << 20))
  }

  /// The most threads for a budget. With a smaller share, a thread would spend it all on overhead.
  static func threadLimit(budget: Int, usesParquet: Bool) -> Int {
    max(1, budget / (usesParquet ? 2 * parquetBytes : 48 << 20))
  }

  init(budget: Int, threads: Int) {
    byteCount = budget / max(1, threads)
    pageBytesMax = budget / 2
  }

  var pairBytes: Int { byteCount / 8 * 3 }
  var blockBytes: Int { byteCount / 8 * 3 }
  var pieceBytes: Int { byteCount / 8 }
  /// The size of a block: a merge holds one per run, so it is smaller where there is less memory.
  var blockSize: Int { min(256 << 10, max(16 << 10, byteCount / 512)) }

  /// The bytes of map output that a job keeps in memory. Some remain with any budget, so that a
  /// small job does not spill.
  func residentLimit(usesParquet: Bool) -> Int {
    usesParquet ? max(blockBytes - Self.parquetBytes, blockBytes / 8) : blockBytes
  }
}
