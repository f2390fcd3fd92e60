/// A message that was published to a channel.
public struct StoreMessage: Sendable, Hashable {
  /// The channel, decoded as UTF-8.
  public let channel: String
  /// The pattern that matched the channel; `nil` for a subscription by name.
  public let pattern: String?
  /// The payload.
  public let bytes: [UInt8]

  /// The payload decoded as UTF-8, with invalid bytes replaced.
  public var string: String { String(decoding: bytes, as: UTF8.self) }

  /// Decodes the payload by the rule of ``StoreJSON``.
  ///
  /// - Throws: ``StoreClientError`` with code `undecodable`.
  public func value<Value: Decodable>(as type: Value.Type) throws(StoreClientError) -> Value {
    try ReplyReader(.bytes(bytes), to: "a message on", key: channel).value(type)
  }

  /// The memory that it takes in a queue.
  var footprint: Int { 128 + bytes.count + channel.utf8.count + (pattern?.utf8.count ?? 0) }
}

/// The messages of some channels, as an asynchronous sequence.
///
/// ```swift
/// for try await message in client.subscribe(to: "news") { print(message.string) }
/// ```
///
/// After a node's failure the client subscribes again at another node. Where messages may be missing
/// for that reason, or because more than ``StoreClientConfiguration/subscriptionBufferBytes`` were
/// unread, iteration throws ``StoreClientError/Code/messagesLost``. The subscription is established
/// by then, so a new loop over it goes on with the messages after the gap. Any other error is final.
///
/// A loop ends without an error when its task is cancelled, or after ``unsubscribe()``. Releasing
/// the subscription unsubscribes too. If several tasks iterate, each message goes to one of them.
public final class StoreSubscription: AsyncSequence, Sendable {
  private let queue: MessageQueue
  private let hub: SubscriptionHub

  fileprivate init(_ topics: [Topic], of client: StoreClient) {
    let names = topics.prefix(3).map { "'\(String(decoding: $0.name.prefix(64), as: UTF8.self))'" }
    let subject = "the subscription to " + names.joined(separator: ", ")
    let queue = MessageQueue(
      subject: subject + (topics.count > 3 ? " and others" : ""),
      bytesMax: client.configuration.subscriptionBufferBytes)
    (self.queue, hub) = (queue, client.hub)
    guard !topics.isEmpty else {
      let message = "subscribe: no channel or pattern was given; pass at least one"
      queue.end(.failure(StoreClientError(.invalidArgument, .notDone, message)))
      return
    }
    Task { await client.hub.add(queue, Set(topics), of: client) }
  }

  deinit { unsubscribe() }

  /// Waits until the server has confirmed the subscription. A message that is published after that
  /// is delivered.
  ///
  /// - Throws: ``StoreClientError`` if the server refuses it, or no node can be reached in time.
  public nonisolated(nonsending) func established() async throws(StoreClientError) {
    try await queue.established()
  }

  /// Ends the subscription. Messages that have already arrived can still be read.
  public func unsubscribe() {
    queue.end(.success(()))
    Task { [hub, queue] in await hub.remove(queue) }
  }

  /// Makes an iterator, which begins at the first unread message.
  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(subscription: self) }

  /// The iterator of a subscription.
  public struct AsyncIterator: AsyncIteratorProtocol {
    fileprivate let subscription: StoreSubscription

    /// Returns the next message; `nil` at the end.
    public mutating func next(
      isolation actor: isolated (any Actor)?
    ) async throws(StoreClientError) -> StoreMessage? {
      // The subscription ends when it is released, which must not happen during the wait.
      defer { withExtendedLifetime(subscription) {} }
      return try await subscription.queue.next()
    }
  }
}

extension StoreClient {
  /// Subscribes to channels. It begins at once; see ``StoreSubscription/established()``.
  public nonisolated func subscribe(to channels: String...) -> StoreSubscription {
    subscribe(channels: channels)
  }

  /// Subscribes to channels, to the channels that match glob patterns such as `news.*`, and to
  /// shard channels. A message that matches several of these is delivered once for each.
  public nonisolated func subscribe(
    channels: [String] = [], patterns: [String] = [], shardChannels: [String] = []
  ) -> StoreSubscription {
    let kinds = [
      (Topic.Kind.channel, channels), (.pattern, patterns), (.shardChannel, shardChannels),
    ]
    return StoreSubscription(
      kinds.flatMap { kind, names in names.map { Topic(kind: kind, name: Array($0.utf8)) } },
      of: self)
  }
}

extension StoreCommandSender {
  /// Publishes a message, at most once. Returns the number of subscribed connections that the node
  /// knows of.
  @discardableResult
  public nonisolated(nonsending) func publish(
    _ message: some StoreArgument, to channel: String
  ) async throws(StoreClientError) -> Int {
    try await send("PUBLISH", channel, message).integer ?? 0
  }

  /// Publishes a message to a shard channel; see ``publish(_:to:)``.
  @discardableResult
  public nonisolated(nonsending) func publish(
    _ message: some StoreArgument, toShardChannel channel: String
  ) async throws(StoreClientError) -> Int {
    try await send("SPUBLISH", channel, message).integer ?? 0
  }
}
