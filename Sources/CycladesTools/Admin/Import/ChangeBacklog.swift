import CycladesMapReduce
import CycladesReplication
import Synchronization

/// The changes that a server has sent and that are not yet applied.
///
/// A task of its own receives them into a file: a server disconnects a replica that falls behind,
/// and checking and writing the dump take a long time.
final class ChangeBacklog: Sendable {
  private struct State {
    let file: TemporaryFile
    var readOffset = 0
    var failure: (any Error)?
    var receiver: Task<Void, Never>?
  }

  private let state: Mutex<State>
  private static let readBytesMax = 1 << 20

  /// Receives changes until ``stop()``.
  init(of sync: FullSync, beginningWith first: [UInt8]) throws {
    let file = try TemporaryFile()
    try file.append(first)
    state = Mutex(State(file: file))
    let receiver = Task { [self] in
      do {
        try await sync.receiveChanges { bytes in try state.withLock { try $0.file.append(bytes) } }
      } catch {
        state.withLock { $0.failure = error }
      }
    }
    state.withLock { $0.receiver = receiver }
  }

  func stop() async {
    let receiver = state.withLock { $0.receiver }
    receiver?.cancel()
    await receiver?.value
  }

  /// The next bytes, if there are any. Throws once all are taken and the connection has failed.
  func take() throws -> [UInt8] {
    try state.withLock { state in
      try state.file.handle.seek(to: state.readOffset)
      let bytes = try state.file.handle.bytes(upTo: Self.readBytesMax)
      if bytes.isEmpty, let failure = state.failure { throw failure }
      state.readOffset += bytes.count
      if bytes.count < Self.readBytesMax, state.readOffset > 0 {
        try state.file.handle.truncate()
        state.readOffset = 0
      }
      return bytes
    }
  }
}
