import Synchronization

/// Collects the calls that the closure of `send` or `schedule` makes, in place of making them.
final class CallRecorder: Sendable {
  private struct Recording {
    var invocations: [Invocation] = []
    /// Whether the last call has a result, on which a further one might depend.
    var hasResult = false
    var isFinished = false
    /// Kept, because the closure may swallow it.
    var refusal: ActorError?
  }

  /// Ends the closure at a call for whose result there is no placeholder.
  private struct NoPlaceholder: Error { let type: any Any.Type }

  @TaskLocal static var current: CallRecorder?

  private let recipient: ActorAddress
  private let recording = Mutex(Recording())

  private init(_ recipient: ActorAddress) { self.recipient = recipient }

  /// The calls that `body` makes, of which there is at least one.
  nonisolated(nonsending) static func record<Value>(
    on recipient: ActorAddress, _ body: nonisolated(nonsending) () async throws -> Value
  ) async throws -> [Invocation] {
    let recorder = CallRecorder(recipient)
    do {
      try await $current.withValue(recorder) { _ = try await body() }
    } catch let end as NoPlaceholder where end.type == Value.self {
      recorder.recording.withLock { $0.refusal = nil }
    } catch is NoPlaceholder {}
    return try recorder.recording.withLock {
      $0.isFinished = true
      if let refusal = $0.refusal { throw refusal }
      if $0.invocations.isEmpty {
        throw recorder.misuse("must call a distributed method of its argument")
      }
      return $0.invocations
    }
  }

  func add(_ invocation: Invocation, to actor: ActorAddress) throws {
    try recording.withLock {
      if $0.isFinished { throw misuse("has returned before this call, which it must await") }
      if actor != recipient {
        $0.refusal = misuse("may call only its argument, and not \(actor)")
      } else if $0.hasResult, let last = $0.invocations.last {
        $0.refusal = misuse(
          "makes a call after \(last.method), whose result a message cannot return; give each of "
            + "them a `send` of its own")
      }
      if let refusal = $0.refusal { throw refusal }
      $0.invocations.append(invocation)
    }
  }

  /// What the last call returns. It lets the closure go on, which reveals any further call.
  func result<Value: Decodable>() throws -> Value {
    recording.withLock { $0.hasResult = true }
    if let value = try? PlaceholderDecoder().decode(Value.self) { return value }
    recording.withLock { $0.refusal = misuse("must return the \(Value.self) of its call") }
    throw NoPlaceholder(type: Value.self)
  }

  private func misuse(_ rule: String) -> ActorError {
    ActorError(.misuse, recipient, .notDone, "the closure of a message or timer \(rule)")
  }
}
