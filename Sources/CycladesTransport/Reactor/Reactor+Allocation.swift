internal import CCycladesReactor
import Glibc

/// Disk space, real or simulated. These calls block, but wait for no data to be written.
extension Reactor {
  /// Allocates the blocks of a range of a file, so that writing it cannot fail for lack of space.
  /// Returns 0 or an `errno`.
  package func allocate(_ range: Range<Int>, of descriptor: Int32) -> Int32 {
    guard let residence = configuration.residence else {
      return cyc_file_allocate(descriptor, Int64(range.lowerBound), Int64(range.count))
    }
    if simulatedFreeBytes ?? .max < range.count { return ENOSPC }
    residence.world.freeBytes[residence.host]? -= range.count
    return 0
  }

  /// Frees the allocated range at the end of a file.
  package func free(tail range: Range<Int>, of descriptor: Int32) {
    guard let residence = configuration.residence else {
      _ = ftruncate(descriptor, off_t(range.lowerBound))
      return
    }
    residence.world.freeBytes[residence.host]? += range.count
  }

  /// The free space of a simulated disk; `nil` if it is unlimited or real.
  package var simulatedFreeBytes: Int? {
    configuration.residence.flatMap { $0.world.freeBytes[$0.host] }
  }
}
