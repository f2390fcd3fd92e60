public import FoundationEssentials

/// The remaining lifetime of a key.
public enum StoreTTL: Sendable, Hashable {
  /// The key does not exist.
  case missing
  /// The key exists and has no TTL.
  case persistent
  /// The key expires after this time.
  case expires(after: Duration)
}

/// Commands on keys of any type.
extension StoreCommandSender {
  /// Deletes a key (`DEL`). Returns whether it existed.
  @discardableResult
  public nonisolated(nonsending) func delete(_ key: some StoreArgument)
    async throws(StoreClientError) -> Bool
  {
    try await call("DEL", key).boolean()
  }

  /// Deletes keys. Returns how many existed. This is atomic within each shard.
  @discardableResult
  public nonisolated(nonsending) func del(keys: [any StoreArgument]) async throws(StoreClientError)
    -> Int
  {
    keys.isEmpty ? 0 : try await call("DEL", arguments: keys).integer()
  }

  /// Returns whether a key exists.
  public nonisolated(nonsending) func exists(_ key: some StoreArgument)
    async throws(StoreClientError) -> Bool
  {
    try await call("EXISTS", key).boolean()
  }

  /// Sets the TTL of a key (`PEXPIRE`), rounded up to whole milliseconds. Returns whether the key
  /// exists.
  @discardableResult
  public nonisolated(nonsending) func expire(_ key: some StoreArgument, after lifetime: Duration)
    async throws(StoreClientError) -> Bool
  {
    try await call("PEXPIRE", key, [lifetime.millisecondsRoundedUp]).boolean()
  }

  /// Makes a key expire at a time of the cluster's clock (`PEXPIREAT`). Returns whether the key
  /// exists.
  @discardableResult
  public nonisolated(nonsending) func expire(_ key: some StoreArgument, at date: Date)
    async throws(StoreClientError) -> Bool
  {
    guard let time = Int(exactly: (date.timeIntervalSince1970 * 1000).rounded(.up)) else {
      throw StoreClientError(
        .invalidArgument, .notDone,
        "PEXPIREAT \(quoted(key)): the date is out of range. To remove a TTL, use persist")
    }
    return try await call("PEXPIREAT", key, [time]).boolean()
  }

  /// Removes the TTL of a key. Returns whether it had one.
  @discardableResult
  public nonisolated(nonsending) func persist(_ key: some StoreArgument)
    async throws(StoreClientError) -> Bool
  {
    try await call("PERSIST", key).boolean()
  }

  /// Returns the remaining lifetime of a key, in whole milliseconds (`PTTL`).
  public nonisolated(nonsending) func ttl(_ key: some StoreArgument) async throws(StoreClientError)
    -> StoreTTL
  {
    switch try await call("PTTL", key).integer() {
    case -2: .missing
    case -1: .persistent
    case let milliseconds: .expires(after: .milliseconds(milliseconds))
    }
  }

  /// Returns the type of a key (`TYPE`): `string`, `list`, `set`, `zset`, `hash` or `stream`; `nil`
  /// if the key does not exist.
  public nonisolated(nonsending) func keyType(_ key: some StoreArgument)
    async throws(StoreClientError) -> String?
  {
    let name = try await call("TYPE", key).name()
    return name == "none" ? nil : name
  }

  /// Renames a key, replacing `newKey`. Both must be in one shard.
  public nonisolated(nonsending) func rename(
    _ key: some StoreArgument, to newKey: some StoreArgument
  ) async throws(StoreClientError) {
    try await call("RENAME", key, [newKey])
  }

  /// Renames a key unless `newKey` exists. Returns whether it was renamed.
  public nonisolated(nonsending) func renamenx(
    _ key: some StoreArgument, to newKey: some StoreArgument
  ) async throws(StoreClientError) -> Bool {
    try await call("RENAMENX", key, [newKey]).boolean()
  }

  /// Copies a key within its shard. Returns whether it was copied.
  @discardableResult
  public nonisolated(nonsending) func copy(
    _ key: some StoreArgument, to destination: some StoreArgument, replacing: Bool = false
  ) async throws(StoreClientError) -> Bool {
    try await call("COPY", key, [destination] + flag("REPLACE", if: replacing)).boolean()
  }
}

extension StoreClient {
  /// Returns the number of keys in all shards.
  public nonisolated(nonsending) func dbsize() async throws(StoreClientError) -> Int {
    try await call("DBSIZE", arguments: []).integer()
  }
}
