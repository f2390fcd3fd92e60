import CycladesTransport
internal import DequeModule

/// A channel, pattern or shard channel.
struct Topic: Hashable {
  /// The raw value is the prefix of the kind's commands.
  enum Kind: String {
    case channel = ""
    case pattern = "P"
    case shardChannel = "S"
  }

  let kind: Kind
  let name: [UInt8]

  var subscribe: StoreCommand { StoreCommand(kind.rawValue + "SUBSCRIBE", name) }
  var unsubscribe: StoreCommand { StoreCommand(kind.rawValue + "UNSUBSCRIBE", name) }
}

/// Carries all subscriptions of a client over one connection, and moves them when its node fails.
///
/// Every node gets every message, so any node will do. Each command names one topic and so has one
/// answer, a confirmation or an error, which `expected` matches by order.
actor SubscriptionHub {
  private final class Subscriber {
    let queue: MessageQueue
    let topics: Set<Topic>
    /// The number of its topics that this connection has confirmed.
    var confirmedCount = 0
    /// Whether it has lost a connection, and its reader has not been told yet.
    var isInterrupted = false

    init(_ queue: MessageQueue, _ topics: Set<Topic>) {
      (self.queue, self.topics) = (queue, topics)
    }

    var id: ObjectIdentifier { ObjectIdentifier(queue) }
  }

  private enum Expectation {
    case subscribe(Subscriber, Topic)
    case unsubscribe
    case probe
  }

  private nonisolated let executor: ReactorExecutor
  private var subscribers: [ObjectIdentifier: Subscriber] = [:]
  /// The number of subscribers of each topic, and those of them that are confirmed.
  private var counts: [Topic: Int] = [:]
  private var receivers: [Topic: [ObjectIdentifier: Subscriber]] = [:]
  private var connection: DedicatedConnection?
  private var expected: Deque<Expectation> = []
  private var isRunning = false

  nonisolated var unownedExecutor: UnownedSerialExecutor { executor.actorExecutor }

  init(on executor: ReactorExecutor) { self.executor = executor }

  func add(_ queue: MessageQueue, _ topics: Set<Topic>, of client: StoreClient) {
    // `remove` may have come first.
    if queue.isEnded { return }
    let subscriber = Subscriber(queue, topics)
    subscribers[subscriber.id] = subscriber
    for topic in topics { counts[topic, default: 0] += 1 }
    subscribe(subscriber)
    if isRunning { return }
    isRunning = true
    Task.detached(executorPreference: executor) { await self.run(client) }
  }

  func remove(_ queue: MessageQueue) {
    guard let subscriber = subscribers.removeValue(forKey: ObjectIdentifier(queue)) else { return }
    for topic in subscriber.topics {
      receivers[topic]?[subscriber.id] = nil
      counts[topic]! -= 1
      guard counts[topic] == 0 else { continue }
      (counts[topic], receivers[topic]) = (nil, nil)
      send(topic.unsubscribe, .unsubscribe)
    }
  }

  private func subscribe(_ subscriber: Subscriber) {
    for topic in subscriber.topics { send(topic.subscribe, .subscribe(subscriber, topic)) }
  }

  private func send(_ command: StoreCommand, _ expectation: Expectation) {
    guard let connection else { return }
    expected.append(expectation)
    connection.send([command])
  }

  /// Connects and listens, again after each failure, while there are subscribers.
  private func run(_ client: StoreClient) async {
    let timeout = client.configuration.timeout
    var search = NodeSearch(subject: "SUBSCRIBE", isLimited: false, deadline: .now + timeout)
    while !subscribers.isEmpty {
      do throws(StoreClientError) {
        let connection = try await client.acquire(search)
        self.connection = connection
        subscribers.values.forEach(subscribe)
        let wasAnswered = await listen(to: connection, client.configuration.replyTimeout)
        disconnect()
        await client.release(connection, isReusable: false)
        if wasAnswered { search.deadline = .now + timeout }
        search.avoided = connection.address
        if subscribers.isEmpty { break }
        try await client.pause(search, after: "the connection to \(connection.address) was lost")
      } catch {
        for subscriber in subscribers.values { fail(subscriber, error) }
      }
    }
    isRunning = false
  }

  private func disconnect() {
    (connection, expected, receivers) = (nil, [], [:])
    for subscriber in subscribers.values where subscriber.confirmedCount > 0 {
      (subscriber.confirmedCount, subscriber.isInterrupted) = (0, true)
    }
  }

  private func fail(_ subscriber: Subscriber, _ error: StoreClientError) {
    subscriber.queue.end(.failure(error))
    remove(subscriber.queue)
  }

  /// Handles what arrives until the node fails, or has had no subscriber at a probe. Returns whether
  /// the node answered anything.
  private func listen(to connection: DedicatedConnection, _ interval: Duration) async -> Bool {
    var (health, wasAnswered) = (NodeHealth(), false)
    var probeAt = ContinuousClock.now + interval
    while true {
      let wasExpecting = !expected.isEmpty
      switch await connection.next(within: interval) {
      case .item(let item):
        if case .push(let push) = item, deliver(push.array ?? []) { break }
        wasAnswered = true
        switch (expected.popFirst(), item) {
        case (.subscribe(let subscriber, _), .failure(let error)):
          let message = "\(subscriber.queue.subject): \(error)"
          fail(subscriber, StoreClientError(.server, .notDone, message, error))
        case (.subscribe(let subscriber, let topic), _): confirm(topic, of: subscriber)
        case (.probe, .reply(let reply)): if health.isCutOff(after: reply) { return true }
        case (.probe, .failure): _ = health.isCutOff(after: nil)
        default: break
        }
      case .timedOut: if wasExpecting { return wasAnswered }
      case .closed, .cancelled: return wasAnswered
      }
      guard probeAt <= .now else { continue }
      if subscribers.isEmpty { return true }
      probeAt = .now + interval
      send(health.probe, .probe)
    }
  }

  private func confirm(_ topic: Topic, of subscriber: Subscriber) {
    guard subscribers[subscriber.id] != nil else { return }
    receivers[topic, default: [:]][subscriber.id] = subscriber
    subscriber.confirmedCount += 1
    guard subscriber.confirmedCount == subscriber.topics.count else { return }
    // Only now, so that what the reader reloads after the gap cannot go stale unnoticed.
    subscriber.queue.establish(afterGap: subscriber.isInterrupted)
    subscriber.isInterrupted = false
  }

  /// Hands a push to its subscribers. Returns false if it is a confirmation instead.
  private func deliver(_ fields: [StoreReply]) -> Bool {
    let kind: Topic.Kind
    switch (fields.first?.string, fields.count) {
    case ("message", 3): kind = .channel
    case ("smessage", 3): kind = .shardChannel
    case ("pmessage", 4): kind = .pattern
    case (let word, _): return word?.hasSuffix("subscribe") != true
    }
    let message = StoreMessage(
      channel: fields[fields.count - 2].string ?? "",
      pattern: kind == .pattern ? fields[1].string : nil, bytes: fields.last?.bytes ?? [])
    for (_, subscriber) in receivers[Topic(kind: kind, name: fields[1].bytes ?? [])] ?? [:]
    where !subscriber.isInterrupted {
      subscriber.queue.append(message)
    }
    return true
  }
}
