extension ActorCluster {
  /// Makes the calls of `body` take effect once for a key, however often and wherever it is repeated.
  ///
  /// ```swift
  /// try await cluster.withIdempotencyKey(request.id) {
  ///   try await cluster.actor(Cart.self, "alice").add("tea")
  /// }
  /// ```
  ///
  /// A call is identified by the key, its actor, its method, and the number of such calls that the
  /// body has made before. A repeat gets what the first one returned or threw, or fails with `keyReused`
  /// if it has other arguments. So put retries around this function, and give concurrent calls of one
  /// actor's method keys of their own. The calls that a method makes do not inherit the key.
  ///
  /// - Parameters:
  ///   - key: 1 to 1,024 bytes.
  ///   - lifetime: How long the replicas store the key and the result, in log time.
  ///   - keptErrors: After any other error, a repeat runs the method again.
  ///   - body: Calls actors, itself or in child tasks.
  @discardableResult
  public nonisolated(nonsending) func withIdempotencyKey<Value>(
    _ key: String, lifetime: Duration = .seconds(86400),
    keepingErrors keptErrors: KeptErrors = .codable,
    _ body: nonisolated(nonsending) () async throws -> Value
  ) async throws -> Value {
    try await IdempotencyScope(key, lifetime: lifetime, keptErrors: keptErrors).run(body)
  }

  /// The idempotency key of a call that the current task makes next.
  func nextKey(for request: Request) -> CallKey? {
    let method = request.invocation.method
    return IdempotencyScope.current?.nextKey(
      for: types[request.actor.type]?.earlierNames[method]?.first ?? method, of: request.actor)
  }

  /// Makes a call of a client, or one with an idempotency key.
  nonisolated(nonsending) func submit(_ request: Request, key: CallKey?, to shard: Int) async throws
    -> SmallBytes
  {
    if let client { return try await client.call(request, key: key, to: shard) }
    return try await submit(
      key == nil ? request : CallIdentity(key: key).wrapping(request), to: shard)
  }
}
