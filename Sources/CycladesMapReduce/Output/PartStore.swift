import Glibc
import Synchronization

/// A store that receives a job's output instead of a folder, one part per shard.
///
/// A worker keeps its parts until all of the job's parts are finished, because the job may fail
/// until then. It then writes each to its shard. A part may be written by several workers,
/// including a suspected one, or again after a crash; the store deduplicates the writes.
package protocol PartStore: AnyObject, Sendable {
  /// Returns the partition for the text of a key.
  func partition(ofKey text: RawSpan) -> Int

  /// Throws if the store cannot hold the part. Called before any part is written.
  func check(_ part: KeptPart) throws

  /// Writes a part, and calls `ended` with the result on any thread.
  func write(
    _ part: KeptPart, partition: Int,
    _ ended: @escaping @Sendable (Result<Void, MapReduceError>) -> Void)
}

extension PartStore {
  /// Writes all parts concurrently, blocking the calling thread. `check` is polled and throws to
  /// cancel.
  func write(all parts: [KeptPart], check: () throws -> Void) throws {
    let writes = Writes(parts.count)
    for (partition, part) in parts.enumerated() {
      write(part, partition: partition) { writes.ended($0) }
    }
    while try !writes.areOver() {
      try check()
      usleep(1_000)
    }
  }
}

/// The number of writes in progress, and the first failure.
private final class Writes: Sendable {
  private let state: Mutex<(left: Int, failure: MapReduceError?)>

  init(_ count: Int) { state = Mutex((count, nil)) }

  func ended(_ result: Result<Void, MapReduceError>) {
    state.withLock {
      $0.left -= 1
      if case .failure(let error) = result { $0.failure = $0.failure ?? error }
    }
  }

  func areOver() throws -> Bool {
    let (left, failure) = state.withLock { $0 }
    if let failure { throw failure }
    return left == 0
  }
}
