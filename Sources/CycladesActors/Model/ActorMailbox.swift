import CycladesOperations
import CycladesState
import DequeModule

/// A message that has reached its recipient's shard.
struct Message: Codable {
  /// Rises with each message of the shard, from 1.
  var number: UInt64
  var invocation: Invocation
  /// The timer that made it.
  var timer: ExactString?
  /// Its recorded runs that failed, and those that a crash ended. Format 2 adds them.
  var failures: UInt64?
  var crashes: UInt64?
  /// The log time at which it entered the mailbox. Format 2 adds it.
  var arrivedAt: UInt64?
  /// Format 3 adds it, from cluster version 9 on.
  var lastFailure: ActorRecord.Failure?

  var hasFailed: Bool { failures != nil || crashes != nil }
  /// The runs that count towards its retry policy.
  var attemptCount: Int { Int(clamping: (failures ?? 0) + (crashes ?? 0)) }
}

/// The messages that wait for one actor.
struct ActorMailbox: Codable {
  private var messages = Deque<Message>()
  /// Those of timers, which may run out of order. Format 1 keeps them in `messages`.
  private var timers: Deque<Message>?
  private var byteCount = 0
  /// Those that have a message here, so that setting another timer searches nothing.
  private(set) var firedTimers = Set<ExactString>()

  static let bytesMax = 64 << 20

  var count: Int { messages.count + (timers?.count ?? 0) }
  /// The next of the messages that run in order.
  var head: Message? { messages.first }

  /// In the order of their arrival.
  var all: [Message] { (messages + (timers ?? [])).sorted { $0.number < $1.number } }

  /// The oldest message that has failed.
  var firstFailed: Message? {
    [messages.first, timers?.first(where: \.hasFailed)].compactMap(\.self).filter(\.hasFailed)
      .min { $0.number < $1.number }
  }

  var timerMessages: [Message] {
    firedTimers.isEmpty ? [] : (timers ?? messages).filter { $0.timer != nil }
  }

  func isFull(countMax: UInt64) -> Bool { count >= countMax || byteCount >= Self.bytesMax }

  func firstTimer(after number: UInt64) -> Message? {
    timers.flatMap { $0[$0.index(notBelow: number + 1, by: \.number)...].first }
  }

  /// The messages that follow the head before any later timer.
  var followers: some Sequence<Message> {
    let end = firstTimer(after: head?.number ?? 0)?.number ?? .max
    return messages.dropFirst().lazy.prefix { $0.number < end }
  }

  /// The head or the message of a timer, if it has that number.
  func runnable(_ number: UInt64) -> Message? {
    if head?.number == number { return head }
    return timers.flatMap { timers in timers.index(of: number, by: \.number).map { timers[$0] } }
  }

  mutating func append(_ message: Message, separatingTimers: Bool) {
    byteCount += message.invocation.byteCount
    if let timer = message.timer { firedTimers.insert(timer) }
    guard separatingTimers, message.timer != nil else { return messages.append(message) }
    if timers == nil { timers = [] }
    timers?.append(message)
  }

  /// Replaces the runnable message of the same number.
  mutating func update(_ message: Message) {
    if head?.number == message.number { messages[0] = message }
    if let index = timers?.index(of: message.number, by: \.number) { timers?[index] = message }
  }

  /// Removes a runnable message; false if there is none of that number.
  mutating func remove(_ number: UInt64) -> Bool {
    let message =
      head?.number == number
      ? messages.removeFirst()
      : timers?.index(of: number, by: \.number).flatMap { timers?.remove(at: $0) }
    guard let message else { return false }
    byteCount -= message.invocation.byteCount
    if let timer = message.timer { firedTimers.remove(timer) }
    return true
  }

  func filter(separatingTimers: Bool, _ isKept: (Message) -> Bool) -> ActorMailbox {
    var result = ActorMailbox()
    for message in [messages, timers ?? []].joined() where isKept(message) {
      result.append(message, separatingTimers: separatingTimers)
    }
    return result
  }
}

// Binary searches, for elements that are sorted by a number.
extension RandomAccessCollection where Index == Int {
  func index(notBelow bound: UInt64, by number: (Element) -> UInt64) -> Int {
    var (low, high) = (0, count)
    while low < high {
      let middle = (low + high) / 2
      if number(self[middle]) < bound { low = middle + 1 } else { high = middle }
    }
    return low
  }

  func index(of wanted: UInt64, by number: (Element) -> UInt64) -> Int? {
    let index = index(notBelow: wanted, by: number)
    return index < count && number(self[index]) == wanted ? index : nil
  }
}
