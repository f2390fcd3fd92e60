import CycladesTransport

/// Common commands, with typed replies. Use ``StoreClient/send(_:_:)`` for all others.
extension StoreClient {
  /// Returns the value of a key; `nil` if the key does not exist.
  public func get(_ key: some StoreArgument) async throws(StoreClientError) -> [UInt8]? {
    let reply = try await send("GET", key)
    return reply.isNull ? nil : try unwrap(reply, reply.bytes, "GET")
  }

  /// Returns the value of a key as a string; `nil` if the key does not exist.
  public func getString(_ key: some StoreArgument) async throws(StoreClientError) -> String? {
    try await get(key).map { String(decoding: $0, as: UTF8.self) }
  }

  /// Sets the value of a key.
  ///
  /// `lifetime` is the key's TTL, rounded up to whole milliseconds; `nil` for no expiry.
  public func set(
    _ key: some StoreArgument, _ value: some StoreArgument, lifetime: Duration? = nil
  ) async throws(StoreClientError) {
    if let lifetime {
      _ = try await send("SET", key, value, "PX", Self.milliseconds(lifetime))
    } else {
      _ = try await send("SET", key, value)
    }
  }

  /// Sets the value of a key if the key does not exist. Returns whether it was set.
  public func setIfAbsent(
    _ key: some StoreArgument, _ value: some StoreArgument
  ) async throws(StoreClientError) -> Bool {
    try await !send("SET", key, value, "NX").isNull
  }

  /// Deletes a key. Returns whether it existed.
  @discardableResult
  public func delete(_ key: some StoreArgument) async throws(StoreClientError) -> Bool {
    let reply = try await send("DEL", key)
    return try unwrap(reply, reply.integer, "DEL") > 0
  }

  /// Returns whether a key exists.
  public func exists(_ key: some StoreArgument) async throws(StoreClientError) -> Bool {
    let reply = try await send("EXISTS", key)
    return try unwrap(reply, reply.integer, "EXISTS") > 0
  }

  /// Adds to the integer value of a key, treating a missing key as 0. Returns the new value.
  @discardableResult
  public func increment(
    _ key: some StoreArgument, by amount: Int = 1
  ) async throws(StoreClientError) -> Int {
    let reply = try await send("INCRBY", key, amount)
    return try unwrap(reply, reply.integer, "INCRBY")
  }

  /// Sets the TTL of a key, rounded up to whole milliseconds. Returns whether the key exists.
  @discardableResult
  public func expire(
    _ key: some StoreArgument, after lifetime: Duration
  ) async throws(StoreClientError) -> Bool {
    let reply = try await send("PEXPIRE", key, Self.milliseconds(lifetime))
    return try unwrap(reply, reply.integer, "PEXPIRE") > 0
  }

  /// Rounds up, because a key must not expire early. Clamps at 292 years.
  private static func milliseconds(_ lifetime: Duration) -> Int {
    Int((lifetime.nanosecondsClamped + 999_999) / 1_000_000)
  }

  private func unwrap<T>(
    _ reply: StoreReply, _ value: T?, _ command: String
  ) throws(StoreClientError) -> T {
    guard let value else {
      throw StoreClientError(.badReply, .done, "unexpected reply to \(command): \(reply)")
    }
    return value
  }
}
