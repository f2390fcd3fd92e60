/// Commands on strings and counters.
extension StoreCommandSender {
  /// Returns the value of a key (`GET`); `nil` if the key does not exist.
  @inlinable @inline(__always) public nonisolated(nonsending) func get(_ key: some StoreArgument)
    async throws(StoreClientError)
    -> [UInt8]?
  {
    let command = StoreCommand("GET", key: key)
    return try await send(command).optionalBytes(for: command)
  }

  /// Returns the value of a key as a string, with invalid UTF-8 replaced; `nil` if the key does not
  /// exist.
  public nonisolated(nonsending) func getString(_ key: some StoreArgument)
    async throws(StoreClientError) -> String?
  {
    try await get(key).map { String(decoding: $0, as: UTF8.self) }
  }

  /// Returns the value of a key, decoded as ``StoreJSON`` describes; `nil` if the key does not
  /// exist.
  ///
  /// - Throws: ``StoreClientError``; `undecodable` if the value is of another type.
  public nonisolated(nonsending) func get<Value: Decodable>(
    _ key: some StoreArgument, as type: Value.Type
  ) async throws(StoreClientError) -> Value? {
    try await call("GET", key).optional?.value(type)
  }

  /// Sets the value of a key (`SET`).
  ///
  /// `lifetime` is the key's TTL, rounded up to whole milliseconds; `nil` for no expiry.
  @inlinable @inline(__always) public nonisolated(nonsending) func set(
    _ key: some StoreArgument, _ value: some StoreArgument, lifetime: Duration? = nil
  ) async throws(StoreClientError) {
    try await send(.set(key, value, lifetime: lifetime))
  }

  /// Sets the value of a key to a `Codable` value, encoded as ``StoreJSON`` describes.
  public nonisolated(nonsending) func set(
    _ key: some StoreArgument, json value: some Encodable, lifetime: Duration? = nil
  ) async throws(StoreClientError) {
    try await set(key, StoreJSON(value, for: key), lifetime: lifetime)
  }

  /// Sets the value of a key if the key does not exist (`SET NX`). Returns whether it was set.
  public nonisolated(nonsending) func setIfAbsent(
    _ key: some StoreArgument, _ value: some StoreArgument
  ) async throws(StoreClientError) -> Bool {
    try await setIfAbsent(key, value, lifetime: nil)
  }

  /// Sets the value and TTL of a key if the key does not exist. Returns whether it was set.
  public nonisolated(nonsending) func setIfAbsent(
    _ key: some StoreArgument, _ value: some StoreArgument, lifetime: Duration?
  ) async throws(StoreClientError) -> Bool {
    try await call("SET", key, [value, "NX"] + expiry(lifetime)).optional != nil
  }

  /// Sets the value and TTL of a key if the key exists (`SET XX`). Returns whether it was set.
  public nonisolated(nonsending) func setIfPresent(
    _ key: some StoreArgument, _ value: some StoreArgument, lifetime: Duration? = nil
  ) async throws(StoreClientError) -> Bool {
    try await call("SET", key, [value, "XX"] + expiry(lifetime)).optional != nil
  }

  /// Sets the value and TTL of a key, and returns its previous value (`SET GET`).
  public nonisolated(nonsending) func getset<Value: Decodable>(
    _ key: some StoreArgument, _ value: some StoreArgument, lifetime: Duration? = nil,
    as type: Value.Type = String.self
  ) async throws(StoreClientError) -> Value? {
    try await call("SET", key, [value, "GET"] + expiry(lifetime)).optional?.value(type)
  }

  /// Deletes a key, and returns the value that it had.
  public nonisolated(nonsending) func getdel<Value: Decodable>(
    _ key: some StoreArgument, as type: Value.Type = String.self
  ) async throws(StoreClientError) -> Value? {
    try await call("GETDEL", key).optional?.value(type)
  }

  /// Returns the value of a key and sets its TTL. A `lifetime` of `nil` removes the TTL.
  public nonisolated(nonsending) func getex<Value: Decodable>(
    _ key: some StoreArgument, lifetime: Duration?, as type: Value.Type = String.self
  ) async throws(StoreClientError) -> Value? {
    try await call("GETEX", key, lifetime == nil ? ["PERSIST"] : expiry(lifetime)).optional?.value(
      type)
  }

  /// Returns the values of keys, in their order, with `nil` for each missing key.
  public nonisolated(nonsending) func mget<Value: Decodable>(
    keys: [any StoreArgument], as type: Value.Type = String.self
  ) async throws(StoreClientError) -> [Value?] {
    guard !keys.isEmpty else { return [] }
    let values = try await call("MGET", arguments: keys).elements(count: keys.count)
    return try zip(keys, values).map { key, value throws(StoreClientError) in
      try value.of(key: key).optional?.value(type)
    }
  }

  /// Sets the values of several keys. This is atomic within each shard.
  public nonisolated(nonsending) func mset(_ values: [String: any StoreArgument])
    async throws(StoreClientError)
  {
    if !values.isEmpty { try await call("MSET", arguments: alternating(values)) }
  }

  /// Adds to the integer value of a key (`INCRBY`), treating a missing key as 0. Returns the new
  /// value.
  @discardableResult
  public nonisolated(nonsending) func increment(_ key: some StoreArgument, by amount: Int = 1)
    async throws(StoreClientError) -> Int
  {
    try await call("INCRBY", key, [amount]).integer()
  }

  /// Adds to the numeric value of a key, treating a missing key as 0. Returns the new value.
  @discardableResult
  public nonisolated(nonsending) func incrbyfloat(_ key: some StoreArgument, by amount: Double)
    async throws(StoreClientError) -> Double
  {
    try await call("INCRBYFLOAT", key, [amount]).double()
  }

  /// Appends to the value of a key. Returns the new length in bytes.
  @discardableResult
  public nonisolated(nonsending) func append(
    _ key: some StoreArgument, _ suffix: some StoreArgument
  ) async throws(StoreClientError) -> Int {
    try await call("APPEND", key, [suffix]).integer()
  }

  /// Returns the length of a key's value in bytes; 0 if the key does not exist.
  public nonisolated(nonsending) func strlen(_ key: some StoreArgument)
    async throws(StoreClientError) -> Int
  {
    try await call("STRLEN", key).integer()
  }

  /// Returns the bytes from `start` through `stop`. Negative offsets count from the end.
  public nonisolated(nonsending) func getrange(_ key: some StoreArgument, _ start: Int, _ stop: Int)
    async throws(StoreClientError) -> [UInt8]
  {
    try await call("GETRANGE", key, [start, stop]).bytes()
  }

  /// Overwrites a key's value from a byte offset on. Returns the new length in bytes.
  @discardableResult
  public nonisolated(nonsending) func setrange(
    _ key: some StoreArgument, at offset: Int, _ value: some StoreArgument
  ) async throws(StoreClientError) -> Int {
    try await call("SETRANGE", key, [offset, value]).integer()
  }

  private func expiry(_ lifetime: Duration?) -> [any StoreArgument] {
    option("PX", lifetime?.millisecondsRoundedUp)
  }
}

extension StoreCommand {
  @inlinable @inline(__always) static func set(
    _ key: some StoreArgument, _ value: some StoreArgument, lifetime: Duration?
  ) -> Self {
    var command = StoreCommand("SET", key: key)
    command.append(value)
    command.append(lifetime: lifetime)
    return command
  }
}
