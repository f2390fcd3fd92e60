import CycladesReplication
import CycladesTransport

/// Encodes a captured state on a thread of its own, one part ahead of its reader.
final class PartStream {
  /// Passes each part, none of them empty, to its argument.
  typealias Encoder = @Sendable (([UInt8]) throws -> Void) throws -> Void

  private struct Shared {
    var parts: [[UInt8]] = []
    /// Set while the thread waits for its part to be taken.
    var taken: ThreadOutcome<Void>?
    var end: Result<Void, any Error>?
  }

  private let shared = Lock(Shared())
  /// Kept for a query that is sent again.
  private var last: (index: Int, part: [UInt8]) = (-1, [])

  static let partBytes = 256 << 10

  /// - Parameter isSimulated: Whether to encode everything now.
  init(isSimulated: Bool, _ encode: @escaping Encoder) throws(ReplicationError) {
    let run: @Sendable () -> Void = { [shared] in
      let end = Result {
        try encode { part in
          let taken = ThreadOutcome<Void>()
          let end = shared.withLock {
            $0.parts.append(part)
            $0.taken = taken
            return $0.end
          }
          try end?.get()
          if !isSimulated { try taken.wait() }
        }
      }
      shared.withLock { $0.end = end }
    }
    if isSimulated {
      run()
    } else if !startThread(name: "backup", run) {
      throw ReplicationError(.ioFailed, "cannot start a thread for the backup")
    }
  }

  deinit {
    shared.withLock {
      $0.end = .failure(CancellationError())
      $0.taken?.set(.failure(CancellationError()))
    }
  }

  /// `nil` if it is not ready, and empty after the last.
  func part(_ index: Int) throws -> [UInt8]? {
    if index == last.index { return last.part }
    guard index == last.index + 1 else { return nil }
    let next: Result<[UInt8], any Error>? = shared.withLock { shared in
      if shared.parts.isEmpty { return shared.end?.map { [] } }
      shared.taken.take()?.set(.success(()))
      return .success(shared.parts.removeFirst())
    }
    guard let part = try next?.get() else { return nil }
    last = (index, part)
    return part
  }
}
