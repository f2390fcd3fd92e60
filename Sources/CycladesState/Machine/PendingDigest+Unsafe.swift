internal import CCycladesWire
import CycladesStateMachine
import Synchronization

/// The digest of a copy of a large state. Whichever thread asks for it first computes it.
final class PendingDigest<State: ReplicatedState>: DetachedDigest {
  typealias Outcome = Result<(digest: UInt64, byteCount: Int), StateCodingError>

  /// `nil` once the digest is computed.
  private let state: Mutex<State?>
  private let computed = Mutex<Outcome?>(nil)
  private let isMeasured = Mutex(false)
  private let hasFinished = Atomic(false)
  private let progress: Atomic<Int>

  init(_ state: State, byteCountMin: Int) {
    self.state = Mutex(state)
    progress = Atomic(byteCountMin)
  }

  /// Whether `outcome` returns without blocking.
  var isFinished: Bool { hasFinished.load(ordering: .acquiring) }

  /// A lower bound of the state's size, which is exact after `measure` or `compute`.
  var byteCountMin: Int { progress.load(ordering: .relaxed) }

  func measure() {
    isMeasured.withLock { isMeasured in
      // `compute` reports a state that does not encode.
      if !exchange(&isMeasured, with: true) { try? encode(isMeasuring: true) { _ in } }
    }
  }

  func compute() { _ = outcome }

  var outcome: Outcome {
    computed.withLock { computed in
      let outcome = computed ?? hash()
      computed = outcome
      _ = state.withLock { $0.take() }
      hasFinished.store(true, ordering: .releasing)
      return outcome
    }
  }

  private func hash() -> Outcome {
    let hasher = unsafe cyc_wire_hasher_begin()!
    let result = Result {
      try encode(isMeasuring: false) { part in
        unsafe part.withUnsafeBytes { unsafe cyc_wire_hasher_add(hasher, $0.baseAddress, $0.count) }
      }
    }
    let digest = unsafe cyc_wire_hasher_end(hasher)
    return result.map { (digest, byteCountMin) }.mapError { StateCodingError($0) }
  }

  private func encode(isMeasuring: Bool, _ sink: (RawSpan) -> Void) throws {
    guard let state = state.withLock({ $0 }) else { return }
    var byteCount = 0
    try State.stateCodec.stream(state, isMeasuring: isMeasuring) { part in
      sink(part)
      byteCount += part.byteCount
      progress.max(byteCount, ordering: .relaxed)
    }
  }
}
