import CycladesTransport
internal import DequeModule

/// Frees discarded state machines incrementally, a part per event loop iteration.
///
/// Freeing a large state at once stalls every group of the reactor: 250,000 keys took 80 ms.
final class RetiredMachines {
  private var machines: Deque<any StateMachine> = []
  private let reactor: Reactor

  init(on reactor: Reactor) { self.reactor = reactor }

  /// Takes over a machine that is no longer used.
  func add(_ machine: any StateMachine) {
    machines.append(machine)
    if machines.count == 1 { scheduleNext() }
  }

  private func scheduleNext() {
    reactor.schedule(after: .zero) { [weak self] in
      guard let self else { return }
      if !machines[0].dismantle(), let app = machines.removeFirst() as? any AppMachine { free(app) }
      if !machines.isEmpty { scheduleNext() }
    }
  }

  /// An app's state cannot be freed in parts, so another thread does it.
  private func free(_ app: any AppMachine) {
    let state = Lock<(any Sendable)?>(app.detachState())
    reactor.offload("free") { state.withLock { $0 = nil } }
  }
}
