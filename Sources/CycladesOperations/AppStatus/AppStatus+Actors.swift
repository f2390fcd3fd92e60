extension AppStatus {
  /// The actors of the shards of which a replica has answered.
  public struct Actors: Codable, Sendable, Equatable {
    /// By type name, the actors with a stored state.
    public package(set) var countByType: [String: Int] = [:]
    /// The size of one replica of their states, timers and idempotency keys.
    public package(set) var storedBytes = 0
    /// The mailboxes that are not empty.
    public package(set) var mailboxCount = 0
    /// The messages in them, including those of timers that have fired.
    public package(set) var waitingMessages = 0
    /// Messages whose recipients' shards have yet to acknowledge them.
    public package(set) var outgoingMessages = 0
    /// Up to ten mailboxes, the one with the most messages first.
    public package(set) var deepestMailboxes: [Mailbox] = []
    /// Up to ten mailboxes, the one with the oldest message first.
    public package(set) var oldestMailboxes: [Mailbox] = []
    /// The number of set-aside messages.
    public package(set) var setAsideCount = 0
    /// Up to ten of them, by shard and then oldest first.
    public package(set) var setAside: [SetAsideMessage] = []
    /// `nil` in memory, and if the nodes run Cyclades 0.4.0 or earlier.
    public package(set) var releaseCheck: ReleaseCheck?

    /// `nil` if the nodes run Cyclades 0.4.0 or earlier.
    public package(set) var storage: Storage?

    /// The indexes that are being filled; `nil` for none.
    public package(set) var indexFills: [IndexFill]?

    /// How old the last restorable time of the continuous archive is; `nil` without an archive.
    public package(set) var archiveAgeMilliseconds: Int?

    package static let rowsMax = 10

    package init() {}
  }

  /// The messages that wait for one actor.
  public struct Mailbox: Codable, Sendable, Hashable {
    /// The name of the actor's type.
    public let type: String
    /// The actor's key.
    public let key: String
    /// The number of messages.
    public let depth: Int
    /// How long the oldest has waited; `nil` if it arrived before all nodes had left Cyclades 0.3.0.
    public let ageMilliseconds: Int?
    /// The method of the oldest.
    public let method: String
    /// Whether a run of the oldest has failed.
    public let isFailing: Bool

    package init(
      type: String, key: String, depth: Int, ageMilliseconds: Int?, method: String, isFailing: Bool
    ) {
      self.type = type
      self.key = key
      self.depth = depth
      self.ageMilliseconds = ageMilliseconds
      self.method = method
      self.isFailing = isFailing
    }
  }

  /// A message that no longer runs by itself, without its arguments.
  public struct SetAsideMessage: Codable, Sendable, Hashable {
    /// For `retryMessage` and `discardMessage`.
    public let id: String
    /// The name of the recipient's type.
    public let type: String
    /// The recipient's key.
    public let key: String
    /// With its labels, as in `deposit(_:)`.
    public let method: String
    /// How its last run ended.
    public let reason: String

    package init(id: String, type: String, key: String, method: String, reason: String) {
      self.id = id
      self.type = type
      self.key = key
      self.method = method
      self.reason = reason
    }
  }
}

extension AppStatus.Actors {
  private static let stuckMilliseconds = 60_000
  private static let blockedMilliseconds = 10_000
  private static let staleArchiveMilliseconds = 30_000

  /// Adds up the figures of shards.
  package init(merging shards: [UInt32: Self]) {
    self.init()
    let parts = shards.sorted { $0.key < $1.key }.map(\.value)
    for part in parts {
      countByType.merge(part.countByType, uniquingKeysWith: +)
      storedBytes += part.storedBytes
      mailboxCount += part.mailboxCount
      waitingMessages += part.waitingMessages
      outgoingMessages += part.outgoingMessages
      setAsideCount += part.setAsideCount
    }
    let deepest = parts.flatMap(\.deepestMailboxes).sorted { $0.depth > $1.depth }
    let oldest = parts.flatMap(\.oldestMailboxes).sorted {
      $0.ageMilliseconds ?? .max > $1.ageMilliseconds ?? .max
    }
    deepestMailboxes = Array(deepest.prefix(Self.rowsMax))
    oldestMailboxes = Array(oldest.prefix(Self.rowsMax))
    setAside = Array(parts.flatMap(\.setAside).prefix(Self.rowsMax))
    storage = .init(merging: parts.compactMap(\.storage))
    releaseCheck = .init(merging: parts.compactMap(\.releaseCheck))
    let fills = parts.flatMap { $0.indexFills ?? [] }.merged
    indexFills = fills.isEmpty ? nil : fills
    archiveAgeMilliseconds = parts.compactMap(\.archiveAgeMilliseconds).min()
  }

  /// Drops the rows that a merge would drop, so that a node with many shards sends few.
  static func pruned(_ shards: [UInt32: Self]) -> [UInt32: Self] {
    let all = Self(merging: shards)
    return shards.mapValues { shard in
      var shard = shard
      shard.deepestMailboxes.removeAll { !all.deepestMailboxes.contains($0) }
      shard.oldestMailboxes.removeAll { !all.oldestMailboxes.contains($0) }
      shard.setAside.removeAll { !all.setAside.contains($0) }
      shard.releaseCheck?.unreadable.removeAll { all.releaseCheck?.unreadable.contains($0) != true }
      return shard
    }
  }

  var problems: [AppStatus.Problem] {
    var texts: [String] = []
    if let blocked = (oldestMailboxes + deepestMailboxes).first(where: {
      $0.isFailing && $0.ageMilliseconds ?? 0 > Self.blockedMilliseconds
    }) {
      texts.append(
        "A message to \(blocked.method) of \(blocked.type)(\(blocked.key.debugDescription)) keeps "
          + "failing, and \(blocked.depth) in its mailbox wait. Its leader's log has the cause.")
    }
    if oldestMailboxes.contains(where: { $0.ageMilliseconds ?? 0 > Self.stuckMilliseconds }) {
      texts.append(
        "A message has waited for over a minute. Look for a method that fails or is slow.")
    }
    if setAsideCount > 0 {
      texts.append(
        "\(setAsideCount) \(setAsideCount == 1 ? "message is" : "messages are") set aside. Call "
          + "`retryMessage` or `discardMessage`.")
    }
    if let age = archiveAgeMilliseconds, age > Self.staleArchiveMilliseconds {
      texts.append(
        "The archive ends \(age / 1000) seconds ago. Check that the archiver runs, and can write.")
    }
    return (releaseCheck?.problems ?? []) + (storage?.problems ?? []) + (indexFills?.problems ?? [])
      + texts.map { AppStatus.Problem(severity: "warning", text: $0) }
  }
}
