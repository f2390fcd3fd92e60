/// Commands on sets. The keys of one command must be in one shard.
extension StoreCommandSender {
  /// Adds members to a set. Returns how many are new.
  @discardableResult
  public nonisolated(nonsending) func sadd(
    _ key: some StoreArgument, _ members: any StoreArgument...
  ) async throws(StoreClientError) -> Int {
    try await sadd(key, members: members)
  }

  /// Adds an array of members to a set. Returns how many are new.
  @discardableResult
  public nonisolated(nonsending) func sadd(_ key: some StoreArgument, members: [any StoreArgument])
    async throws(StoreClientError) -> Int
  {
    try await count("SADD", key, items: members)
  }

  /// Removes members from a set. Returns how many were in it.
  @discardableResult
  public nonisolated(nonsending) func srem(
    _ key: some StoreArgument, _ members: any StoreArgument...
  ) async throws(StoreClientError) -> Int {
    try await srem(key, members: members)
  }

  /// Removes an array of members from a set. Returns how many were in it.
  @discardableResult
  public nonisolated(nonsending) func srem(_ key: some StoreArgument, members: [any StoreArgument])
    async throws(StoreClientError) -> Int
  {
    try await count("SREM", key, items: members)
  }

  /// Returns all members of a set.
  public nonisolated(nonsending) func smembers<Member: Decodable & Hashable>(
    _ key: some StoreArgument, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> Set<Member> {
    Set(try await call("SMEMBERS", key).values(type))
  }

  /// Returns whether a set has a member.
  public nonisolated(nonsending) func sismember(
    _ key: some StoreArgument, _ member: some StoreArgument
  ) async throws(StoreClientError) -> Bool {
    try await call("SISMEMBER", key, [member]).boolean()
  }

  /// Returns whether a set has each of several members.
  public nonisolated(nonsending) func smismember(
    _ key: some StoreArgument, members: [any StoreArgument]
  ) async throws(StoreClientError) -> [Bool] {
    guard !members.isEmpty else { return [] }
    return try await call("SMISMEMBER", key, members).elements(count: members.count)
      .map { element throws(StoreClientError) in try element.boolean() }
  }

  /// Returns the number of members of a set.
  public nonisolated(nonsending) func scard(_ key: some StoreArgument)
    async throws(StoreClientError) -> Int
  {
    try await call("SCARD", key).integer()
  }

  /// Removes and returns a random member; `nil` if there is none.
  public nonisolated(nonsending) func spop<Member: Decodable>(
    _ key: some StoreArgument, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> Member? {
    try await call("SPOP", key).optional?.value(type)
  }

  /// Removes and returns up to `count` random members.
  public nonisolated(nonsending) func spop<Member: Decodable>(
    _ key: some StoreArgument, count: Int, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> [Member] {
    try await call("SPOP", key, [count]).values(type)
  }

  /// Returns up to `count` distinct random members. A negative `count` allows repetitions.
  public nonisolated(nonsending) func srandmember<Member: Decodable>(
    _ key: some StoreArgument, count: Int, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> [Member] {
    try await call("SRANDMEMBER", key, [count]).values(type)
  }

  /// Moves a member from one set to another. Returns whether the source had it.
  @discardableResult
  public nonisolated(nonsending) func smove(
    _ source: some StoreArgument, _ destination: some StoreArgument, member: some StoreArgument
  ) async throws(StoreClientError) -> Bool {
    try await call("SMOVE", source, [destination, member]).boolean()
  }

  /// Returns the members that are in all of the sets.
  public nonisolated(nonsending) func sinter<Member: Decodable & Hashable>(
    keys: [any StoreArgument], as type: Member.Type = String.self
  ) async throws(StoreClientError) -> Set<Member> {
    Set(try await call("SINTER", arguments: keys, key: keys.first).values(type))
  }

  /// Returns the members that are in any of the sets.
  public nonisolated(nonsending) func sunion<Member: Decodable & Hashable>(
    keys: [any StoreArgument], as type: Member.Type = String.self
  ) async throws(StoreClientError) -> Set<Member> {
    Set(try await call("SUNION", arguments: keys, key: keys.first).values(type))
  }

  /// Returns the members of the first set that are in none of the others.
  public nonisolated(nonsending) func sdiff<Member: Decodable & Hashable>(
    keys: [any StoreArgument], as type: Member.Type = String.self
  ) async throws(StoreClientError) -> Set<Member> {
    Set(try await call("SDIFF", arguments: keys, key: keys.first).values(type))
  }

  /// Replaces `destination` with the intersection of sets. Returns its size.
  @discardableResult
  public nonisolated(nonsending) func sinterstore(
    _ destination: some StoreArgument, keys: [any StoreArgument]
  ) async throws(StoreClientError) -> Int {
    try await call("SINTERSTORE", destination, keys).integer()
  }

  /// Replaces `destination` with the union of sets. Returns its size.
  @discardableResult
  public nonisolated(nonsending) func sunionstore(
    _ destination: some StoreArgument, keys: [any StoreArgument]
  ) async throws(StoreClientError) -> Int {
    try await call("SUNIONSTORE", destination, keys).integer()
  }

  /// Replaces `destination` with the first set minus the others. Returns its size.
  @discardableResult
  public nonisolated(nonsending) func sdiffstore(
    _ destination: some StoreArgument, keys: [any StoreArgument]
  ) async throws(StoreClientError) -> Int {
    try await call("SDIFFSTORE", destination, keys).integer()
  }
}
