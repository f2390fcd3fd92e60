/// Retries `ask` every 200 ms until it succeeds or `limit` has passed, so that a waiting command
/// survives a node's restart.
func retrying<Answer>(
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
