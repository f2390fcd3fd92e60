import CycladesStore
import CycladesSupport
import CycladesTransport

/// Returns the freed memory of one reactor to the system, which glibc does by itself only at the end
/// of a heap.
///
/// Gaps that are smaller than a page stay, so a pass starts only after more memory was freed, or if the
/// last one has changed the resident size.
final class HeapTrimmer {
  private let reactor: Reactor
  private var pass: TrimPass?
  /// Those who wait for the end of the pass, and those who need one that has not begun yet.
  private var waiters: [() -> Void] = []
  private var nextWaiters: [() -> Void] = []
  private var checkAt = Instant(nanoseconds: 0)
  /// The lowest resident size beyond the data since the last pass.
  private var leastOverhead = 0
  /// The most that this reactor's tables have allocated since the last pass began.
  private var mostAllocated = 0
  /// By how much the resident size has changed during the last pass.
  private var lastChange = 0

  private static let interval = Duration.seconds(1)
  private static let stepInterval = Duration.milliseconds(1)
  private static let gainMin = 4 << 20

  init(_ reactor: Reactor) { self.reactor = reactor }

  var isTrimming: Bool { pass != nil }

  /// - Parameters:
  ///   - usedBytes: the data of the whole node.
  ///   - allocatedBytes: what this reactor's tables have allocated.
  func trimIfDue(usedBytes: Int, allocatedBytes: @autoclosure () -> Int) {
    guard reactor.now >= checkAt, pass == nil, !reactor.isSimulated else { return }
    checkAt = reactor.now + Self.interval
    let (resident, allocated) = (residentBytes(), allocatedBytes())
    let overhead = resident - usedBytes
    let gainMin = max(Self.gainMin, usedBytes / 16)
    leastOverhead = min(leastOverhead, overhead)
    mostAllocated = max(mostAllocated, allocated)
    let hasFreed = overhead - leastOverhead > gainMin || mostAllocated - allocated > gainMin
    // Keys are freed incrementally, and may also have come and gone during a pass.
    let isUnsettled = abs(exchange(&lastChange, with: 0)) > Self.gainMin && overhead > gainMin
    guard hasFreed || isUnsettled else { return }
    mostAllocated = allocated
    trim { [self] in
      lastChange = residentBytes() - resident
      leastOverhead = overhead + lastChange
    }
  }

  /// Makes a whole pass, and calls `done` in a later iteration.
  func trim(_ done: @escaping () -> Void) {
    if reactor.isSimulated {
      reactor.schedule(after: .zero, done)
      return
    }
    nextWaiters.append(done)
    if pass == nil { begin() }
  }

  func release() {
    pass = nil
    waiters = []
    nextWaiters = []
  }

  private func begin() {
    waiters = exchange(&nextWaiters, with: [])
    pass = TrimPass()
    scheduleStep()
  }

  private func scheduleStep() {
    reactor.schedule(after: Self.stepInterval) { [weak self] in
      guard let self, let pass else { return }
      if pass.step() { return scheduleStep() }
      self.pass = nil
      let ended = exchange(&waiters, with: [])
      if !nextWaiters.isEmpty { begin() }
      for done in ended { done() }
    }
  }
}
