/// A command with the type of its result, for ``StoreClient/pipeline(_:)``.
///
/// The static methods match those of ``StoreCommandSender``. For any other command, use
/// ``command(_:_:)`` or ``init(_:decode:)``.
public struct StoreRequest<Value>: Sendable {
  /// The command to send.
  public let command: StoreCommand
  @usableFromInline let read: @Sendable (StoreReply, StoreCommand) throws(StoreClientError) -> Value

  /// Makes a request whose result `decode` takes from the reply. If it returns `nil`, the request
  /// fails with `badReply`.
  public init(_ command: StoreCommand, decode: @escaping @Sendable (StoreReply) -> Value?) {
    self.init(command: command) { reply, command throws(StoreClientError) in
      if let value = decode(reply) { return value }
      return try ReplyReader(reply, to: command).require(nil)
    }
  }

  @inlinable init(
    command: StoreCommand,
    read: @escaping @Sendable (StoreReply, StoreCommand) throws(StoreClientError) -> Value
  ) {
    (self.command, self.read) = (command, read)
  }

  private init(
    reading command: StoreCommand,
    _ body: @escaping @Sendable (ReplyReader) throws(StoreClientError) -> Value
  ) {
    self.init(command: command) { reply, command throws(StoreClientError) in
      // Only an error needs the name and the key.
      do { return try body(ReplyReader(reply, to: "", key: nil)) } catch {
        return try body(ReplyReader(reply, to: command))
      }
    }
  }

  @inlinable func result(from reply: Result<StoreReply, StoreClientError>) -> Result<
    Value, StoreClientError
  > {
    Result { () throws(StoreClientError) in try read(reply.get(), command) }
  }

  /// Any command, with its reply as the result.
  public static func command(_ name: String, _ arguments: any StoreArgument...) -> Self
  where Value == StoreReply {
    Self(command: StoreCommand(name, arguments: arguments)) { reply, _ in reply }
  }

  /// The value of a key; `nil` if the key does not exist.
  @inlinable public static func get(_ key: some StoreArgument) -> Self where Value == [UInt8]? {
    Self(command: StoreCommand("GET", key: key)) { reply, command throws(StoreClientError) in
      try reply.optionalBytes(for: command)
    }
  }

  /// Sets the value of a key, and its TTL if there is a `lifetime`.
  @inlinable public static func set(
    _ key: some StoreArgument, _ value: some StoreArgument, lifetime: Duration? = nil
  ) -> Self where Value == Void {
    Self(command: .set(key, value, lifetime: lifetime)) { _, _ in }
  }

  /// The value of a key as a string, with invalid UTF-8 replaced.
  public static func getString(_ key: some StoreArgument) -> Self where Value == String? {
    Self(reading: StoreCommand("GET", key)) { reply throws(StoreClientError) in
      try reply.optional?.name()
    }
  }

  /// The value of a key, decoded as ``StoreJSON`` describes.
  public static func get<Element: Decodable & SendableMetatype>(
    _ key: some StoreArgument, as type: Element.Type
  ) -> Self where Value == Element? {
    Self(reading: StoreCommand("GET", key)) { reply throws(StoreClientError) in
      try reply.optional?.value(type)
    }
  }

  /// Adds to the integer value of a key, and gives the new value.
  public static func increment(_ key: some StoreArgument, by amount: Int = 1) -> Self
  where Value == Int {
    Self(reading: StoreCommand("INCRBY", key, amount)) { reply throws(StoreClientError) in
      try reply.integer()
    }
  }

  /// Deletes a key, and tells whether it existed.
  public static func delete(_ key: some StoreArgument) -> Self where Value == Bool {
    Self(reading: StoreCommand("DEL", key)) { reply throws(StoreClientError) in try reply.boolean()
    }
  }

  /// Whether a key exists.
  public static func exists(_ key: some StoreArgument) -> Self where Value == Bool {
    Self(reading: StoreCommand("EXISTS", key)) { reply throws(StoreClientError) in
      try reply.boolean()
    }
  }

  /// Sets the TTL of a key, and tells whether it exists.
  public static func expire(_ key: some StoreArgument, after lifetime: Duration) -> Self
  where Value == Bool {
    Self(reading: StoreCommand("PEXPIRE", key, lifetime.millisecondsRoundedUp)) {
      reply throws(StoreClientError) in try reply.boolean()
    }
  }

  /// Sets a field of a hash, and tells whether it is new.
  public static func hset(
    _ key: some StoreArgument, _ field: some StoreArgument, _ value: some StoreArgument
  ) -> Self where Value == Bool {
    Self(reading: StoreCommand("HSET", key, field, value)) { reply throws(StoreClientError) in
      try reply.boolean()
    }
  }

  /// The value of a field of a hash.
  public static func hget<Element: Decodable & SendableMetatype>(
    _ key: some StoreArgument, _ field: some StoreArgument, as type: Element.Type
  ) -> Self where Value == Element? {
    Self(reading: StoreCommand("HGET", key, field)) { reply throws(StoreClientError) in
      try reply.optional?.value(type, of: field)
    }
  }

  /// Adds to the integer value of a field, and gives the new value.
  public static func hincrby(
    _ key: some StoreArgument, _ field: some StoreArgument, by amount: Int = 1
  ) -> Self where Value == Int {
    Self(reading: StoreCommand("HINCRBY", key, field, amount)) { reply throws(StoreClientError) in
      try reply.integer()
    }
  }

  /// Prepends to a list, and gives its new length.
  public static func lpush(_ key: some StoreArgument, _ element: some StoreArgument) -> Self
  where Value == Int {
    Self(reading: StoreCommand("LPUSH", key, element)) { reply throws(StoreClientError) in
      try reply.integer()
    }
  }

  /// Appends to a list, and gives its new length.
  public static func rpush(_ key: some StoreArgument, _ element: some StoreArgument) -> Self
  where Value == Int {
    Self(reading: StoreCommand("RPUSH", key, element)) { reply throws(StoreClientError) in
      try reply.integer()
    }
  }

  /// The elements of a list from `start` through `stop`.
  public static func lrange<Element: Decodable & SendableMetatype>(
    _ key: some StoreArgument, _ start: Int = 0, _ stop: Int = -1, as type: Element.Type
  ) -> Self where Value == [Element] {
    Self(reading: StoreCommand("LRANGE", key, start, stop)) { reply throws(StoreClientError) in
      try reply.values(type)
    }
  }

  /// Adds a member to a set, and gives 1 if it is new.
  public static func sadd(_ key: some StoreArgument, _ member: some StoreArgument) -> Self
  where Value == Int {
    Self(reading: StoreCommand("SADD", key, member)) { reply throws(StoreClientError) in
      try reply.integer()
    }
  }

  /// Whether a set has a member.
  public static func sismember(_ key: some StoreArgument, _ member: some StoreArgument) -> Self
  where Value == Bool {
    Self(reading: StoreCommand("SISMEMBER", key, member)) { reply throws(StoreClientError) in
      try reply.boolean()
    }
  }

  /// Sets the score of a member of a sorted set, and tells whether it is new.
  public static func zadd(_ key: some StoreArgument, _ member: some StoreArgument, score: Double)
    -> Self where Value == Bool
  {
    Self(reading: StoreCommand("ZADD", key, score, member)) { reply throws(StoreClientError) in
      try reply.boolean()
    }
  }

  /// The score of a member of a sorted set.
  public static func zscore(_ key: some StoreArgument, _ member: some StoreArgument) -> Self
  where Value == Double? {
    Self(reading: StoreCommand("ZSCORE", key, member)) { reply throws(StoreClientError) in
      try reply.optional?.double()
    }
  }
}
