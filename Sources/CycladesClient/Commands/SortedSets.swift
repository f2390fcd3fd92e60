/// When `zadd` writes a member.
public enum StoreScoreCondition: Sendable, Hashable {
  /// Only if the member is new (`NX`).
  case ifAbsent
  /// Only if the member exists (`XX`).
  case ifPresent
  /// If the member is new, or its score rises (`GT`).
  case ifGreater
  /// If the member is new, or its score falls (`LT`).
  case ifLess

  fileprivate var word: String {
    switch self {
    case .ifAbsent: "NX"
    case .ifPresent: "XX"
    case .ifGreater: "GT"
    case .ifLess: "LT"
    }
  }
}

/// How `zunionstore` and `zinterstore` combine the scores of one member.
public enum StoreScoreAggregate: String, Sendable {
  /// Adds the scores.
  case sum
  /// Takes the lowest score.
  case min
  /// Takes the highest score.
  case max
}

/// Commands on sorted sets. Ranks count from 0 at the lowest score, or at the highest if
/// `reversed`; negative ranks count from the other end.
extension StoreCommandSender {
  /// Adds a member or sets its score. Returns whether it was added or its score changed.
  @discardableResult
  public nonisolated(nonsending) func zadd(
    _ key: some StoreArgument, _ member: some StoreArgument, score: Double,
    condition: StoreScoreCondition? = nil
  ) async throws(StoreClientError) -> Bool {
    try await zadd(key, members: [(member, score)], condition: condition) > 0
  }

  /// Adds members or sets their scores. Returns how many were added or changed (`CH`).
  @discardableResult
  public nonisolated(nonsending) func zadd(
    _ key: some StoreArgument, members: [(member: any StoreArgument, score: Double)],
    condition: StoreScoreCondition? = nil
  ) async throws(StoreClientError) -> Int {
    guard !members.isEmpty else { return 0 }
    var arguments: [any StoreArgument] = ["CH"]
    if let condition { arguments.append(condition.word) }
    for (member, score) in members { arguments += [score, member] }
    return try await call("ZADD", key, arguments).integer()
  }

  /// Adds to the score of a member, treating a missing member as 0. Returns the new score.
  @discardableResult
  public nonisolated(nonsending) func zincrby(
    _ key: some StoreArgument, _ member: some StoreArgument, by amount: Double = 1
  ) async throws(StoreClientError) -> Double {
    try await call("ZINCRBY", key, [amount, member]).double()
  }

  /// Removes members. Returns how many existed.
  @discardableResult
  public nonisolated(nonsending) func zrem(
    _ key: some StoreArgument, _ members: any StoreArgument...
  ) async throws(StoreClientError) -> Int {
    try await zrem(key, members: members)
  }

  /// Removes an array of members. Returns how many existed.
  @discardableResult
  public nonisolated(nonsending) func zrem(_ key: some StoreArgument, members: [any StoreArgument])
    async throws(StoreClientError) -> Int
  {
    try await count("ZREM", key, items: members)
  }

  /// Removes the members with ranks from `start` through `stop`. Returns their number.
  @discardableResult
  public nonisolated(nonsending) func zremrangebyrank(
    _ key: some StoreArgument, _ start: Int, _ stop: Int
  ) async throws(StoreClientError) -> Int {
    try await call("ZREMRANGEBYRANK", key, [start, stop]).integer()
  }

  /// Removes the members with scores in a range. Returns their number.
  @discardableResult
  public nonisolated(nonsending) func zremrangebyscore(
    _ key: some StoreArgument, min: StoreBound<Double>, max: StoreBound<Double>
  ) async throws(StoreClientError) -> Int {
    try await call("ZREMRANGEBYSCORE", key, scores(min, max)).integer()
  }

  /// Returns the score of a member; `nil` if it does not exist.
  public nonisolated(nonsending) func zscore(
    _ key: some StoreArgument, _ member: some StoreArgument
  ) async throws(StoreClientError) -> Double? {
    try await call("ZSCORE", key, [member]).optional?.double()
  }

  /// Returns the scores of members, in their order, with `nil` for each missing member.
  public nonisolated(nonsending) func zmscore(
    _ key: some StoreArgument, members: [any StoreArgument]
  ) async throws(StoreClientError) -> [Double?] {
    guard !members.isEmpty else { return [] }
    return try await call("ZMSCORE", key, members).elements(count: members.count)
      .map { score throws(StoreClientError) in try score.optional?.double() }
  }

  /// Returns the rank of a member; `nil` if it does not exist.
  public nonisolated(nonsending) func zrank(
    _ key: some StoreArgument, _ member: some StoreArgument, reversed: Bool = false
  ) async throws(StoreClientError) -> Int? {
    try await call(reversed ? "ZREVRANK" : "ZRANK", key, [member]).optional?.integer()
  }

  /// Returns the number of members.
  public nonisolated(nonsending) func zcard(_ key: some StoreArgument)
    async throws(StoreClientError) -> Int
  {
    try await call("ZCARD", key).integer()
  }

  /// Returns the number of members with scores in a range.
  public nonisolated(nonsending) func zcount(
    _ key: some StoreArgument, min: StoreBound<Double> = .unbounded,
    max: StoreBound<Double> = .unbounded
  ) async throws(StoreClientError) -> Int {
    try await call("ZCOUNT", key, scores(min, max)).integer()
  }

  /// Returns the members with ranks from `start` through `stop`.
  public nonisolated(nonsending) func zrange<Member: Decodable>(
    _ key: some StoreArgument, _ start: Int = 0, _ stop: Int = -1, reversed: Bool = false,
    as type: Member.Type = String.self
  ) async throws(StoreClientError) -> [Member] {
    try await call("ZRANGE", key, [start, stop] + flag("REV", if: reversed)).values(type)
  }

  /// Returns the members with ranks from `start` through `stop`, and their scores.
  public nonisolated(nonsending) func zrangeWithScores<Member: Decodable>(
    _ key: some StoreArgument, _ start: Int = 0, _ stop: Int = -1, reversed: Bool = false,
    as type: Member.Type = String.self
  ) async throws(StoreClientError) -> [(member: Member, score: Double)] {
    try await call("ZRANGE", key, [start, stop, "WITHSCORES"] + flag("REV", if: reversed)).scored(
      type)
  }

  /// Returns up to `count` members with scores in a range, after skipping `offset` of them.
  public nonisolated(nonsending) func zrangebyscore<Member: Decodable>(
    _ key: some StoreArgument, min: StoreBound<Double> = .unbounded,
    max: StoreBound<Double> = .unbounded, reversed: Bool = false, offset: Int = 0,
    count: Int? = nil, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> [Member] {
    try await call("ZRANGE", key, range("BYSCORE", scores(min, max), reversed, offset, count))
      .values(type)
  }

  /// Like ``zrangebyscore(_:min:max:reversed:offset:count:as:)``, and returns the scores too.
  public nonisolated(nonsending) func zrangebyscoreWithScores<Member: Decodable>(
    _ key: some StoreArgument, min: StoreBound<Double> = .unbounded,
    max: StoreBound<Double> = .unbounded, reversed: Bool = false, offset: Int = 0,
    count: Int? = nil, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> [(member: Member, score: Double)] {
    let range = range("BYSCORE", scores(min, max), reversed, offset, count)
    return try await call("ZRANGE", key, range + ["WITHSCORES"]).scored(type)
  }

  /// Returns up to `count` members in a range of byte order, after skipping `offset` of them. All
  /// members must have the same score.
  public nonisolated(nonsending) func zrangebylex<Member: Decodable>(
    _ key: some StoreArgument, min: StoreBound<String> = .unbounded,
    max: StoreBound<String> = .unbounded, reversed: Bool = false, offset: Int = 0,
    count: Int? = nil, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> [Member] {
    let bounds: [any StoreArgument] = [
      min.argument(unbounded: "-", inclusivePrefix: "["),
      max.argument(unbounded: "+", inclusivePrefix: "["),
    ]
    return try await call("ZRANGE", key, range("BYLEX", bounds, reversed, offset, count)).values(
      type)
  }

  /// Removes and returns up to `count` members with the lowest scores.
  public nonisolated(nonsending) func zpopmin<Member: Decodable>(
    _ key: some StoreArgument, count: Int = 1, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> [(member: Member, score: Double)] {
    try await call("ZPOPMIN", key, [count]).scored(type)
  }

  /// Removes and returns up to `count` members with the highest scores.
  public nonisolated(nonsending) func zpopmax<Member: Decodable>(
    _ key: some StoreArgument, count: Int = 1, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> [(member: Member, score: Double)] {
    try await call("ZPOPMAX", key, [count]).scored(type)
  }

  /// Removes and returns the lowest member of the first sorted set that has one, and waits as
  /// ``blpop(keys:timeout:as:)`` does if none has.
  public nonisolated(nonsending) func bzpopmin<Member: Decodable>(
    keys: [any StoreArgument], timeout: Duration?, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> (key: String, member: Member, score: Double)? {
    try await blockingScoredPop("BZPOPMIN", keys, timeout, type)
  }

  /// Like ``bzpopmin(keys:timeout:as:)``, but takes the highest member.
  public nonisolated(nonsending) func bzpopmax<Member: Decodable>(
    keys: [any StoreArgument], timeout: Duration?, as type: Member.Type = String.self
  ) async throws(StoreClientError) -> (key: String, member: Member, score: Double)? {
    try await blockingScoredPop("BZPOPMAX", keys, timeout, type)
  }

  /// Replaces `destination` with the union of sorted sets in its shard. Returns its size.
  ///
  /// `weights` has a factor for the scores of each key.
  @discardableResult
  public nonisolated(nonsending) func zunionstore(
    _ destination: some StoreArgument, keys: [any StoreArgument], weights: [Double]? = nil,
    aggregate: StoreScoreAggregate = .sum
  ) async throws(StoreClientError) -> Int {
    try await call("ZUNIONSTORE", destination, combination(keys, weights, aggregate)).integer()
  }

  /// Like ``zunionstore(_:keys:weights:aggregate:)``, but stores the intersection.
  @discardableResult
  public nonisolated(nonsending) func zinterstore(
    _ destination: some StoreArgument, keys: [any StoreArgument], weights: [Double]? = nil,
    aggregate: StoreScoreAggregate = .sum
  ) async throws(StoreClientError) -> Int {
    try await call("ZINTERSTORE", destination, combination(keys, weights, aggregate)).integer()
  }

  private nonisolated(nonsending) func blockingScoredPop<Member: Decodable>(
    _ name: String, _ keys: [any StoreArgument], _ timeout: Duration?, _ type: Member.Type
  ) async throws(StoreClientError) -> (key: String, member: Member, score: Double)? {
    let reply = try await call(name, arguments: keys + [blockingSeconds(timeout)])
    guard let parts = try reply.optional?.elements(count: 3) else { return nil }
    return try (parts[0].name(), parts[1].of(key: parts[0].bytes()).value(type), parts[2].double())
  }
}

private func scores(_ min: StoreBound<Double>, _ max: StoreBound<Double>) -> [any StoreArgument] {
  [min.argument(unbounded: "-inf"), max.argument(unbounded: "+inf")]
}

/// The arguments of ZRANGE after the key. With REV it takes the upper bound first.
private func range(
  _ kind: String, _ bounds: [any StoreArgument], _ reversed: Bool, _ offset: Int, _ count: Int?
) -> [any StoreArgument] {
  let ordered: [any StoreArgument] = reversed ? [bounds[1], bounds[0], "REV"] : bounds
  return ordered + [kind, "LIMIT", offset, count ?? -1]
}

private func combination(
  _ keys: [any StoreArgument], _ weights: [Double]?, _ aggregate: StoreScoreAggregate
) -> [any StoreArgument] {
  var arguments: [any StoreArgument] = [keys.count] + keys
  if let weights { arguments += ["WEIGHTS"] + (weights as [any StoreArgument]) }
  return arguments + ["AGGREGATE", aggregate.rawValue]
}
