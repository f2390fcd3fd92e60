/// Stands for an external service that deduplicates requests by their keys.
actor MailService {
  nonisolated let sent = AsyncStream<String>.makeStream()
  private var keys: Set<String> = []

  func send(_ text: String, idempotencyKey key: String) {
    if keys.insert(key).inserted { sent.continuation.yield(text) }
  }
}
