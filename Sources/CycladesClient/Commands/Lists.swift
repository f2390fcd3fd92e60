/// An end of a list.
public enum StoreListEnd: Sendable, Hashable {
  /// The head, where `lpush` adds.
  case left
  /// The tail, where `rpush` adds.
  case right

  fileprivate var word: String { self == .left ? "LEFT" : "RIGHT" }
}

/// Commands on lists. Negative indices count from the tail, so that -1 is the last element.
extension StoreCommandSender {
  /// Adds elements to the head of a list, one after the other. Returns the new length.
  @discardableResult
  public nonisolated(nonsending) func lpush(
    _ key: some StoreArgument, _ elements: any StoreArgument...
  ) async throws(StoreClientError) -> Int {
    try await lpush(key, elements: elements)
  }

  /// Adds an array of elements to the head of a list, one after the other. Returns the new length.
  @discardableResult
  public nonisolated(nonsending) func lpush(
    _ key: some StoreArgument, elements: [any StoreArgument]
  ) async throws(StoreClientError) -> Int {
    try await call(elements.isEmpty ? "LLEN" : "LPUSH", key, elements).integer()
  }

  /// Adds a `Codable` value to the head of a list; see ``StoreJSON``. Returns the new length.
  @discardableResult
  public nonisolated(nonsending) func lpush(_ key: some StoreArgument, json element: some Encodable)
    async throws(StoreClientError) -> Int
  {
    try await lpush(key, StoreJSON(element, for: key))
  }

  /// Adds elements to the tail of a list. Returns the new length.
  @discardableResult
  public nonisolated(nonsending) func rpush(
    _ key: some StoreArgument, _ elements: any StoreArgument...
  ) async throws(StoreClientError) -> Int {
    try await rpush(key, elements: elements)
  }

  /// Adds an array of elements to the tail of a list. Returns the new length.
  @discardableResult
  public nonisolated(nonsending) func rpush(
    _ key: some StoreArgument, elements: [any StoreArgument]
  ) async throws(StoreClientError) -> Int {
    try await call(elements.isEmpty ? "LLEN" : "RPUSH", key, elements).integer()
  }

  /// Adds a `Codable` value to the tail of a list; see ``StoreJSON``. Returns the new length.
  @discardableResult
  public nonisolated(nonsending) func rpush(_ key: some StoreArgument, json element: some Encodable)
    async throws(StoreClientError) -> Int
  {
    try await rpush(key, StoreJSON(element, for: key))
  }

  /// Removes and returns the first element of a list; `nil` if there is none.
  public nonisolated(nonsending) func lpop<Element: Decodable>(
    _ key: some StoreArgument, as type: Element.Type = String.self
  ) async throws(StoreClientError) -> Element? {
    try await call("LPOP", key).optional?.value(type)
  }

  /// Removes and returns up to `count` elements from the head of a list.
  public nonisolated(nonsending) func lpop<Element: Decodable>(
    _ key: some StoreArgument, count: Int, as type: Element.Type = String.self
  ) async throws(StoreClientError) -> [Element] {
    try await call("LPOP", key, [count]).optional?.values(type) ?? []
  }

  /// Removes and returns the last element of a list; `nil` if there is none.
  public nonisolated(nonsending) func rpop<Element: Decodable>(
    _ key: some StoreArgument, as type: Element.Type = String.self
  ) async throws(StoreClientError) -> Element? {
    try await call("RPOP", key).optional?.value(type)
  }

  /// Removes and returns up to `count` elements from the tail of a list, the last one first.
  public nonisolated(nonsending) func rpop<Element: Decodable>(
    _ key: some StoreArgument, count: Int, as type: Element.Type = String.self
  ) async throws(StoreClientError) -> [Element] {
    try await call("RPOP", key, [count]).optional?.values(type) ?? []
  }

  /// Removes and returns the head of the first list that has one, and waits if none has.
  ///
  /// Returns `nil` after `timeout`; a `timeout` of `nil` waits until the task is cancelled. The
  /// keys must be in one shard.
  public nonisolated(nonsending) func blpop<Element: Decodable>(
    keys: [any StoreArgument], timeout: Duration?, as type: Element.Type = String.self
  ) async throws(StoreClientError) -> (key: String, element: Element)? {
    try await blockingPop("BLPOP", keys, timeout, type)
  }

  /// Like ``blpop(keys:timeout:as:)``, but takes the tail.
  public nonisolated(nonsending) func brpop<Element: Decodable>(
    keys: [any StoreArgument], timeout: Duration?, as type: Element.Type = String.self
  ) async throws(StoreClientError) -> (key: String, element: Element)? {
    try await blockingPop("BRPOP", keys, timeout, type)
  }

  /// Moves an element from one list to another in the same shard, and returns it; `nil` if the
  /// source is empty.
  @discardableResult
  public nonisolated(nonsending) func lmove<Element: Decodable>(
    _ source: some StoreArgument, _ destination: some StoreArgument, from: StoreListEnd = .left,
    to: StoreListEnd = .right, as type: Element.Type = String.self
  ) async throws(StoreClientError) -> Element? {
    try await call("LMOVE", source, [destination, from.word, to.word]).optional?.value(type)
  }

  /// Like ``lmove(_:_:from:to:as:)``, but waits for an element as ``blpop(keys:timeout:as:)`` does.
  public nonisolated(nonsending) func blmove<Element: Decodable>(
    _ source: some StoreArgument, _ destination: some StoreArgument, from: StoreListEnd = .left,
    to: StoreListEnd = .right, timeout: Duration?, as type: Element.Type = String.self
  ) async throws(StoreClientError) -> Element? {
    try await call("BLMOVE", source, [destination, from.word, to.word, blockingSeconds(timeout)])
      .optional?.value(type)
  }

  /// Returns the elements from `start` through `stop`.
  public nonisolated(nonsending) func lrange<Element: Decodable>(
    _ key: some StoreArgument, _ start: Int = 0, _ stop: Int = -1,
    as type: Element.Type = String.self
  ) async throws(StoreClientError) -> [Element] {
    try await call("LRANGE", key, [start, stop]).values(type)
  }

  /// Returns the element at an index; `nil` if there is none.
  public nonisolated(nonsending) func lindex<Element: Decodable>(
    _ key: some StoreArgument, _ index: Int, as type: Element.Type = String.self
  ) async throws(StoreClientError) -> Element? {
    try await call("LINDEX", key, [index]).optional?.value(type)
  }

  /// Returns the index of the first occurrence of an element; `nil` if there is none.
  public nonisolated(nonsending) func lpos(_ key: some StoreArgument, _ element: some StoreArgument)
    async throws(StoreClientError) -> Int?
  {
    try await call("LPOS", key, [element]).optional?.integer()
  }

  /// Returns the length of a list.
  public nonisolated(nonsending) func llen(_ key: some StoreArgument) async throws(StoreClientError)
    -> Int
  {
    try await call("LLEN", key).integer()
  }

  /// Replaces the element at an index, which must exist.
  public nonisolated(nonsending) func lset(
    _ key: some StoreArgument, _ index: Int, _ element: some StoreArgument
  ) async throws(StoreClientError) {
    try await call("LSET", key, [index, element])
  }

  /// Inserts an element before the first occurrence of `pivot`. Returns whether there is one.
  @discardableResult
  public nonisolated(nonsending) func linsert(
    _ key: some StoreArgument, _ element: some StoreArgument, before pivot: some StoreArgument
  ) async throws(StoreClientError) -> Bool {
    try await call("LINSERT", key, ["BEFORE", pivot, element]).boolean()
  }

  /// Inserts an element after the first occurrence of `pivot`. Returns whether there is one.
  @discardableResult
  public nonisolated(nonsending) func linsert(
    _ key: some StoreArgument, _ element: some StoreArgument, after pivot: some StoreArgument
  ) async throws(StoreClientError) -> Bool {
    try await call("LINSERT", key, ["AFTER", pivot, element]).boolean()
  }

  /// Removes occurrences of an element, and returns their number.
  ///
  /// A positive `count` removes at most that many from the head on, a negative one from the tail
  /// on, and 0 removes all.
  @discardableResult
  public nonisolated(nonsending) func lrem(
    _ key: some StoreArgument, _ element: some StoreArgument, count: Int = 0
  ) async throws(StoreClientError) -> Int {
    try await call("LREM", key, [count, element]).integer()
  }

  /// Keeps only the elements from `start` through `stop`.
  public nonisolated(nonsending) func ltrim(_ key: some StoreArgument, _ start: Int, _ stop: Int)
    async throws(StoreClientError)
  {
    try await call("LTRIM", key, [start, stop])
  }

  private nonisolated(nonsending) func blockingPop<Element: Decodable>(
    _ name: String, _ keys: [any StoreArgument], _ timeout: Duration?, _ type: Element.Type
  ) async throws(StoreClientError) -> (key: String, element: Element)? {
    let reply = try await call(name, arguments: keys + [blockingSeconds(timeout)])
    guard let (key, element) = try reply.optional?.pair() else { return nil }
    return (try key.name(), try element.of(key: key.bytes()).value(type))
  }
}
