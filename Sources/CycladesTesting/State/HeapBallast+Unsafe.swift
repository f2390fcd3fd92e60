import Glibc

/// Holds heap blocks, so that the next allocations get new addresses.
///
/// Swift seeds a dictionary's order with the address of its storage, and `malloc` reuses the block
/// that was freed last. Without ballast, a temporary set in `apply` would have the same order each
/// time that a step is repeated.
@safe final class HeapBallast {
  /// A list that is linked through the first word of each block.
  private var last: UnsafeMutableRawPointer?

  /// Takes one block of each small size class.
  func grow() {
    var byteCount = 56
    while byteCount <= 1032, let block = unsafe malloc(byteCount) {
      unsafe block.storeBytes(of: last, as: UnsafeMutableRawPointer?.self)
      unsafe last = block
      byteCount += 16
    }
  }

  deinit {
    while let block = unsafe last {
      unsafe last = block.load(as: UnsafeMutableRawPointer?.self)
      unsafe free(block)
    }
  }
}
