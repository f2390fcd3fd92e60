internal import CycladesTransport

/// The finished parts that a worker keeps for a store, and the state of their writes.
final class KeptParts {
  let store: any PartStore
  private let reactor: Reactor
  private let report: (Attempt, Result<Void, MapReduceError>) -> Void
  private var parts: [Attempt: Kept] = [:]

  private struct Kept {
    let part: KeptPart
    var isWriting = false
    var isWritten = false
  }

  /// Passes a reference through the writing thread. It is dereferenced only on the reactor's
  /// thread.
  private struct Owner: @unchecked Sendable { weak var parts: KeptParts? }

  /// `report` is called on the reactor when the write of a part succeeds or fails.
  init(
    for store: any PartStore, on reactor: Reactor,
    report: @escaping (Attempt, Result<Void, MapReduceError>) -> Void
  ) {
    self.store = store
    self.reactor = reactor
    self.report = report
  }

  func keep(_ part: KeptPart, as attempt: Attempt) { parts[attempt] = Kept(part: part) }

  /// Writes a part. A repeated call reports at once if the write is done, and does nothing if it is
  /// in progress.
  func write(_ attempt: Attempt) throws {
    guard case .reduce(let partition) = attempt.task, let kept = parts[attempt] else {
      throw MapReduceError(
        .protocolViolation, "asked to write a part that this worker does not have")
    }
    if kept.isWritten { return report(attempt, .success(())) }
    if kept.isWriting { return }
    parts[attempt]?.isWriting = true
    let (owner, mailbox) = (Owner(parts: self), reactor.mailbox)
    store.write(kept.part, partition: partition) { result in
      mailbox.post { owner.parts?.ended(attempt, result) }
    }
  }

  private func ended(_ attempt: Attempt, _ result: Result<Void, MapReduceError>) {
    parts[attempt]?.isWriting = false
    if case .success = result { parts[attempt]?.isWritten = true }
    report(attempt, result)
  }
}
