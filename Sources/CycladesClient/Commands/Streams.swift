/// Which entries a stream keeps when it is trimmed. An approximate trim (`~`) removes only whole
/// blocks of entries.
public enum StoreStreamTrim: Sendable, Hashable {
  /// Keeps this many of the newest entries (`MAXLEN`).
  case maxLength(Int, approximate: Bool = false)
  /// Keeps the entries from this ID on (`MINID`).
  case minID(StoreStreamID, approximate: Bool = false)

  fileprivate var arguments: [any StoreArgument] {
    switch self {
    case .maxLength(let count, let approximate): ["MAXLEN", approximate ? "~" : "=", count]
    case .minID(let id, let approximate): ["MINID", approximate ? "~" : "=", id]
    }
  }
}

/// Commands on streams.
extension StoreCommandSender {
  /// Appends an entry with its fields sorted by name, and returns its ID. Without `id`, the server
  /// generates one.
  @discardableResult
  public nonisolated(nonsending) func xadd(
    _ key: some StoreArgument, fields: [String: any StoreArgument], id: StoreStreamID? = nil,
    trim: StoreStreamTrim? = nil
  ) async throws(StoreClientError) -> StoreStreamID {
    let head: [any StoreArgument] = (trim?.arguments ?? []) + [id?.description ?? "*"]
    return try await call("XADD", key, head + alternating(fields)).streamID()
  }

  /// Returns the number of entries of a stream.
  public nonisolated(nonsending) func xlen(_ key: some StoreArgument) async throws(StoreClientError)
    -> Int
  {
    try await call("XLEN", key).integer()
  }

  /// Returns up to `count` entries with IDs in a range, oldest first.
  public nonisolated(nonsending) func xrange(
    _ key: some StoreArgument, min: StoreBound<StoreStreamID> = .unbounded,
    max: StoreBound<StoreStreamID> = .unbounded, count: Int? = nil
  ) async throws(StoreClientError) -> [StoreStreamEntry] {
    try await call("XRANGE", key, ids(min, max) + option("COUNT", count)).optional?.streamEntries()
      ?? []
  }

  /// Returns up to `count` entries with IDs in a range, newest first.
  public nonisolated(nonsending) func xrevrange(
    _ key: some StoreArgument, min: StoreBound<StoreStreamID> = .unbounded,
    max: StoreBound<StoreStreamID> = .unbounded, count: Int? = nil
  ) async throws(StoreClientError) -> [StoreStreamEntry] {
    try await call("XREVRANGE", key, ids(min, max).reversed() + option("COUNT", count)).optional?
      .streamEntries() ?? []
  }

  /// Deletes entries. Returns how many existed.
  @discardableResult
  public nonisolated(nonsending) func xdel(_ key: some StoreArgument, ids: [StoreStreamID])
    async throws(StoreClientError) -> Int
  {
    try await count("XDEL", key, items: ids)
  }

  /// Removes the oldest entries. Returns their number.
  @discardableResult
  public nonisolated(nonsending) func xtrim(_ key: some StoreArgument, _ trim: StoreStreamTrim)
    async throws(StoreClientError) -> Int
  {
    try await call("XTRIM", key, trim.arguments).integer()
  }

  /// Returns up to `count` entries of a stream after an ID.
  ///
  /// If there are none, waits up to `block` for one. An ID of `nil` stands for the stream's last
  /// entry (`$`).
  public nonisolated(nonsending) func xread(
    _ key: some StoreArgument, after id: StoreStreamID?, count: Int? = nil, block: Duration? = nil
  ) async throws(StoreClientError) -> [StoreStreamEntry] {
    try await call("XREAD", arguments: reading([key], [id?.description ?? "$"], count, block))
      .entriesOfStreams()
  }

  /// Like ``xread(_:after:count:block:)`` for several streams in one shard, each with its ID.
  /// `count` applies to each stream.
  public nonisolated(nonsending) func xread(
    after ids: [String: StoreStreamID?], count: Int? = nil, block: Duration? = nil
  ) async throws(StoreClientError) -> [StoreStreamEntry] {
    let streams = ids.sorted { $0.key < $1.key }
    let arguments = reading(
      streams.map(\.key), streams.map { $0.value?.description ?? "$" }, count, block)
    return try await call("XREAD", arguments: arguments).entriesOfStreams()
  }
}

/// Commands on the consumer groups of streams.
extension StoreCommandSender {
  /// Creates a consumer group, and the stream if it is missing. Returns `false` if the group exists.
  ///
  /// The group delivers the entries after `id`: all with ``StoreStreamID/zero``, and only future
  /// ones with `nil`.
  @discardableResult
  public nonisolated(nonsending) func xgroupCreate(
    _ key: some StoreArgument, group: String, after id: StoreStreamID?
  ) async throws(StoreClientError) -> Bool {
    do {
      try await call(
        "XGROUP", arguments: ["CREATE", key, group, id?.description ?? "$", "MKSTREAM"])
      return true
    } catch {
      guard error.serverError?.kind == "BUSYGROUP" else { throw error }
      return false
    }
  }

  /// Makes a group deliver the entries after `id` next, or only future ones with `nil`.
  public nonisolated(nonsending) func xgroupSetID(
    _ key: some StoreArgument, group: String, after id: StoreStreamID?
  ) async throws(StoreClientError) {
    try await call("XGROUP", arguments: ["SETID", key, group, id?.description ?? "$"])
  }

  /// Deletes a consumer group. Returns whether it existed.
  @discardableResult
  public nonisolated(nonsending) func xgroupDestroy(_ key: some StoreArgument, group: String)
    async throws(StoreClientError) -> Bool
  {
    try await call("XGROUP", arguments: ["DESTROY", key, group], key: key).boolean()
  }

  /// Deletes a consumer, whose pending entries are never delivered again. Returns their number.
  @discardableResult
  public nonisolated(nonsending) func xgroupDelConsumer(
    _ key: some StoreArgument, group: String, consumer: String
  ) async throws(StoreClientError) -> Int {
    try await call("XGROUP", arguments: ["DELCONSUMER", key, group, consumer], key: key).integer()
  }

  /// Delivers to a consumer up to `count` entries of each stream that the group has not delivered
  /// yet. If there are none, waits up to `block` for one.
  ///
  /// The entries are pending until ``xack(_:group:ids:)``, unless `noAck` is set. The streams must
  /// be in one shard.
  public nonisolated(nonsending) func xreadgroup(
    keys: [any StoreArgument], group: String, consumer: String, count: Int? = nil,
    block: Duration? = nil, noAck: Bool = false
  ) async throws(StoreClientError) -> [StoreStreamEntry] {
    let head: [any StoreArgument] = ["GROUP", group, consumer] + flag("NOACK", if: noAck)
    return try await call(
      "XREADGROUP", arguments: head + reading(keys, keys.map { _ in ">" }, count, block)
    ).entriesOfStreams()
  }

  /// Delivers again up to `count` of a consumer's pending entries after an ID, as after a restart.
  public nonisolated(nonsending) func xreadgroup(
    _ key: some StoreArgument, group: String, consumer: String, pendingAfter id: StoreStreamID,
    count: Int? = nil
  ) async throws(StoreClientError) -> [StoreStreamEntry] {
    try await call(
      "XREADGROUP", arguments: ["GROUP", group, consumer] + reading([key], [id], count, nil)
    ).entriesOfStreams()
  }

  /// Acknowledges entries. Returns how many were pending.
  @discardableResult
  public nonisolated(nonsending) func xack(
    _ key: some StoreArgument, group: String, ids: [StoreStreamID]
  ) async throws(StoreClientError) -> Int {
    ids.isEmpty ? 0 : try await call("XACK", key, [group] + (ids as [any StoreArgument])).integer()
  }

  /// Returns up to `count` pending entries of a group, or of one of its consumers, oldest first.
  public nonisolated(nonsending) func xpending(
    _ key: some StoreArgument, group: String, consumer: String? = nil, minIdle: Duration? = nil,
    min: StoreBound<StoreStreamID> = .unbounded, max: StoreBound<StoreStreamID> = .unbounded,
    count: Int
  ) async throws(StoreClientError) -> [StorePendingEntry] {
    var arguments: [any StoreArgument] = [group] + option("IDLE", minIdle?.millisecondsRoundedUp)
    arguments += ids(min, max) + [count]
    if let consumer { arguments.append(consumer) }
    return try await call("XPENDING", key, arguments).elements().map {
      entry throws(StoreClientError) in
      let parts = try entry.elements(count: 4)
      return try StorePendingEntry(
        id: parts[0].streamID(), consumer: parts[1].name(), idle: .milliseconds(parts[2].integer()),
        deliveries: parts[3].integer())
    }
  }

  /// Transfers to a consumer those of the pending entries that have been idle for `minIdle`, and
  /// returns them.
  public nonisolated(nonsending) func xclaim(
    _ key: some StoreArgument, group: String, consumer: String, minIdle: Duration,
    ids: [StoreStreamID]
  ) async throws(StoreClientError) -> [StoreStreamEntry] {
    guard !ids.isEmpty else { return [] }
    return try await call(
      "XCLAIM", key,
      [group, consumer, minIdle.millisecondsRoundedUp] + (ids as [any StoreArgument])
    ).streamEntries()
  }

  /// Transfers to a consumer up to `count` pending entries that have been idle for `minIdle`.
  ///
  /// - Returns: The entries; the IDs of pending entries that had been deleted from the stream; and
  ///   the `start` of the next call, or `nil` if all pending entries have been examined.
  public nonisolated(nonsending) func xautoclaim(
    _ key: some StoreArgument, group: String, consumer: String, minIdle: Duration,
    start: StoreStreamID = .zero, count: Int? = nil
  ) async throws(StoreClientError) -> (
    entries: [StoreStreamEntry], deleted: [StoreStreamID], next: StoreStreamID?
  ) {
    let arguments: [any StoreArgument] = [group, consumer, minIdle.millisecondsRoundedUp, start]
    let parts = try await call("XAUTOCLAIM", key, arguments + option("COUNT", count)).elements(
      count: 3)
    let next = try parts[0].streamID()
    let deleted = try parts[2].elements().map { id throws(StoreClientError) in try id.streamID() }
    return (try parts[1].streamEntries(), deleted, next == .zero ? nil : next)
  }
}

private func ids(_ min: StoreBound<StoreStreamID>, _ max: StoreBound<StoreStreamID>)
  -> [any StoreArgument]
{
  [min.argument(unbounded: "-"), max.argument(unbounded: "+")]
}

/// The arguments that XREAD and XREADGROUP share. The server takes BLOCK 0 for no timeout.
private func reading(
  _ keys: [any StoreArgument], _ ids: [any StoreArgument], _ count: Int?, _ block: Duration?
) -> [any StoreArgument] {
  let milliseconds = block.flatMap { $0 > .zero ? max($0.millisecondsRoundedUp, 1) : nil }
  let options = option("COUNT", count) + option("BLOCK", milliseconds)
  return options + ["STREAMS"] + keys + ids
}
