/// Asks again while there is no answer, for ten seconds: who waits for a cluster waits also while a node is restarted.
func patiently<Answer>(
  for limit: Duration = .seconds(10), _ ask: () async throws -> Answer
) async throws -> Answer {
  let deadline = ContinuousClock.now + limit
  while true {
    do {
      return try await ask()
    } catch {
      guard ContinuousClock.now < deadline else { throw error }
      try await Task.sleep(for: .milliseconds(200))
    }
  }
}
