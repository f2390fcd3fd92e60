internal import CCycladesBuffer

/// The memory of one reactor: blocks of 16, 64 and 256 KiB and single blocks up to 1 GiB, under one
/// budget.
///
/// A pool and all that is made from it belong to one thread. Its memory is given back when the pool
/// and the last `Bytes` from it are gone.
@safe package final class BufferPool {
  let raw: OpaquePointer

  /// Makes a pool that never holds more than `budgetBytes` of memory, free blocks included.
  package init(budgetBytes: Int) {
    precondition(budgetBytes >= 0, "budgetBytes must not be negative")
    guard let raw = unsafe cyc_pool_create(UInt64(budgetBytes)) else {
      fatalError("out of memory for the header of a buffer pool")
    }
    unsafe self.raw = raw
  }

  deinit { unsafe cyc_pool_close(raw) }

  /// Returns the pages of the blocks that have been free since the last call to the system.
  package func releaseIdleBlocks() { unsafe cyc_pool_release_idle(raw) }

  /// The pool's current statistics.
  package var statistics: Statistics {
    let report = unsafe cyc_pool_report(raw)
    return Statistics(
      budgetBytes: Int(report.budget_bytes), mappedBytes: Int(report.mapped_bytes),
      takenBytes: Int(report.taken_bytes), takenBlocks: Int(report.taken_blocks),
      takes: report.takes, refusals: report.refusals)
  }

  /// The statistics of a pool.
  package struct Statistics: Sendable, Hashable {
    /// The most bytes the pool may hold.
    package var budgetBytes: Int
    /// Bytes held from the system, free blocks included.
    package var mappedBytes: Int
    /// Capacity of the blocks in use, in bytes.
    package var takenBytes: Int
    /// Blocks in use.
    package var takenBlocks: Int
    /// Blocks ever taken.
    package var takes: UInt64
    /// Blocks refused because of the budget.
    package var refusals: UInt64
  }

  /// The priority of an allocation.
  enum Need {
    /// May fail, and leaves the last eighth of the budget for allocations that must not.
    case refusable
    case usual
    /// Serves work that was already admitted, and may exceed the budget.
    case owed
  }

  func takeBlock(
    minimumCapacity: Int, _ need: Need = .usual
  ) throws(TransportError) -> UnsafeMutablePointer<cyc_block> {
    let spared: UInt64 =
      switch need {
      case .refusable: unsafe cyc_pool_reserve(raw)
      case .usual: 0
      case .owed: CYC_POOL_OWED
      }
    guard let block = unsafe cyc_block_take_sparing(raw, minimumCapacity, spared) else {
      let budget = statistics.budgetBytes
      throw TransportError(
        .outOfBuffers,
        "cannot allocate a buffer of \(minimumCapacity) bytes "
          + "within the pool's budget of \(budget) bytes"
      )
    }
    return unsafe block
  }
}
