import CycladesState
import Synchronization

/// A shard's state as its leader sent it. The first reader decodes it, off the reactor's thread.
final class FetchedState<State: ReplicatedState>: Sendable {
  private let bytes: [UInt8]
  private let decoded = Mutex<State?>(nil)

  init(_ bytes: [UInt8]) { self.bytes = bytes }

  func state() throws(StateCodingError) -> State {
    try decoded.withLock { decoded throws(StateCodingError) in
      if decoded == nil { decoded = try State.stateCodec.decodeKnownFields(bytes) }
      return decoded!
    }
  }
}
