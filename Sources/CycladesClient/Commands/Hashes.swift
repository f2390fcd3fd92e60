/// Commands on hashes.
extension StoreCommandSender {
  /// Sets a field of a hash. Returns whether the field is new.
  @discardableResult
  public nonisolated(nonsending) func hset(
    _ key: some StoreArgument, _ field: some StoreArgument, _ value: some StoreArgument
  ) async throws(StoreClientError) -> Bool {
    try await call("HSET", key, [field, value]).boolean()
  }

  /// Sets a field of a hash to a `Codable` value, encoded as ``StoreJSON`` describes. Returns
  /// whether the field is new.
  @discardableResult
  public nonisolated(nonsending) func hset(
    _ key: some StoreArgument, _ field: some StoreArgument, json value: some Encodable
  ) async throws(StoreClientError) -> Bool {
    try await hset(key, field, StoreJSON(value, for: key))
  }

  /// Sets several fields of a hash. Returns how many are new.
  @discardableResult
  public nonisolated(nonsending) func hset(
    _ key: some StoreArgument, fields: [String: any StoreArgument]
  ) async throws(StoreClientError) -> Int {
    try await count("HSET", key, items: alternating(fields))
  }

  /// Sets a field of a hash unless it exists. Returns whether it was set.
  public nonisolated(nonsending) func hsetnx(
    _ key: some StoreArgument, _ field: some StoreArgument, _ value: some StoreArgument
  ) async throws(StoreClientError) -> Bool {
    try await call("HSETNX", key, [field, value]).boolean()
  }

  /// Returns the value of a field; `nil` if the key or the field does not exist.
  public nonisolated(nonsending) func hget<Value: Decodable>(
    _ key: some StoreArgument, _ field: some StoreArgument, as type: Value.Type = String.self
  ) async throws(StoreClientError) -> Value? {
    try await call("HGET", key, [field]).optional?.value(type, of: field)
  }

  /// Returns the values of fields, in their order, with `nil` for each missing field.
  public nonisolated(nonsending) func hmget<Value: Decodable>(
    _ key: some StoreArgument, fields: [any StoreArgument], as type: Value.Type = String.self
  ) async throws(StoreClientError) -> [Value?] {
    guard !fields.isEmpty else { return [] }
    let values = try await call("HMGET", key, fields).elements(count: fields.count)
    return try zip(fields, values).map { field, value throws(StoreClientError) in
      try value.optional?.value(type, of: field)
    }
  }

  /// Returns all fields of a hash with their values. The names of the fields must be UTF-8.
  public nonisolated(nonsending) func hgetall<Value: Decodable>(
    _ key: some StoreArgument, as type: Value.Type = String.self
  ) async throws(StoreClientError) -> [String: Value] {
    var fields: [String: Value] = [:]
    for (field, value) in try await call("HGETALL", key).pairs() {
      let name = try field.value(String.self)
      guard fields.updateValue(try value.value(type, of: name), forKey: name) == nil else {
        throw field.undecodable(
          "two fields are named \(quoted(name)) in different Unicode forms. Read them with hscan")
      }
    }
    return fields
  }

  /// Returns the names of all fields of a hash.
  public nonisolated(nonsending) func hkeys<Field: Decodable>(
    _ key: some StoreArgument, as type: Field.Type = String.self
  ) async throws(StoreClientError) -> [Field] {
    try await call("HKEYS", key).values(type)
  }

  /// Returns the values of all fields of a hash.
  public nonisolated(nonsending) func hvals<Value: Decodable>(
    _ key: some StoreArgument, as type: Value.Type = String.self
  ) async throws(StoreClientError) -> [Value] {
    try await call("HVALS", key).values(type)
  }

  /// Deletes fields of a hash. Returns how many existed.
  @discardableResult
  public nonisolated(nonsending) func hdel(
    _ key: some StoreArgument, _ fields: any StoreArgument...
  ) async throws(StoreClientError) -> Int {
    try await hdel(key, fields: fields)
  }

  /// Deletes an array of fields of a hash. Returns how many existed.
  @discardableResult
  public nonisolated(nonsending) func hdel(_ key: some StoreArgument, fields: [any StoreArgument])
    async throws(StoreClientError) -> Int
  {
    try await count("HDEL", key, items: fields)
  }

  /// Returns whether a hash has a field.
  public nonisolated(nonsending) func hexists(
    _ key: some StoreArgument, _ field: some StoreArgument
  ) async throws(StoreClientError) -> Bool {
    try await call("HEXISTS", key, [field]).boolean()
  }

  /// Returns the number of fields of a hash.
  public nonisolated(nonsending) func hlen(_ key: some StoreArgument) async throws(StoreClientError)
    -> Int
  {
    try await call("HLEN", key).integer()
  }

  /// Adds to the integer value of a field, treating a missing field as 0. Returns the new value.
  @discardableResult
  public nonisolated(nonsending) func hincrby(
    _ key: some StoreArgument, _ field: some StoreArgument, by amount: Int = 1
  ) async throws(StoreClientError) -> Int {
    try await call("HINCRBY", key, [field, amount]).integer()
  }

  /// Adds to the numeric value of a field, treating a missing field as 0. Returns the new value.
  @discardableResult
  public nonisolated(nonsending) func hincrbyfloat(
    _ key: some StoreArgument, _ field: some StoreArgument, by amount: Double
  ) async throws(StoreClientError) -> Double {
    try await call("HINCRBYFLOAT", key, [field, amount]).double()
  }
}
