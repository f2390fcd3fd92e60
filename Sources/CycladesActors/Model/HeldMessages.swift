import CycladesState
import DequeModule
import HashTreeCollections

/// A committed message that has yet to reach its recipient's shard.
struct OutgoingMessage: Codable, Sendable {
  /// Its position among the events of the sender's shard.
  var index: UInt64
  var envelope: Envelope
}

/// The messages that a shard keeps outside its mailboxes and its events.
struct HeldMessages: Codable {
  struct SetAside: Codable {
    /// From the sequence of the shard's messages, as of when it was set aside.
    var number: UInt64
    var envelope: Envelope
    var timer: ExactString?
    var reason: String
  }

  /// Sorted by number.
  private(set) var setAside = Deque<SetAside>()
  /// By path and name, the numbers of those that timers sent.
  private var timers = TreeDictionary<ExactString, [ExactString: UInt64]>()
  /// By recipient's shard, those that could not be delivered. As events they would keep all later
  /// events from being dropped.
  private(set) var parked: [Int: Deque<OutgoingMessage>] = [:]

  mutating func add(_ message: SetAside) {
    setAside.append(message)
    if let name = message.timer {
      timers[message.envelope.actor.path, default: [:]][name] = message.number
    }
  }

  mutating func removeSetAside(_ number: UInt64) -> SetAside? {
    guard let index = setAside.index(of: number, by: \.number) else { return nil }
    let message = setAside.remove(at: index)
    if let name = message.timer {
      let path = message.envelope.actor.path
      timers[path]?[name] = nil
      if timers[path]?.isEmpty == true { timers[path] = nil }
    }
    return message
  }

  mutating func removeTimer(_ name: ExactString, of path: ExactString) {
    if let number = timers[path]?[name] { _ = removeSetAside(number) }
  }

  mutating func removeTimers(of actor: ActorAddress, andMessages: Bool) {
    guard timers.removeValue(forKey: actor.path) != nil || andMessages else { return }
    setAside.removeAll { $0.envelope.actor == actor && (andMessages || $0.timer != nil) }
  }

  /// Adds the messages that are new, and removes those that have been delivered.
  mutating func park(_ messages: [OutgoingMessage], for target: UInt32, delivered: UInt64) {
    var queue = parked.removeValue(forKey: Int(target)) ?? []
    for message in messages where message.index > queue.last?.index ?? 0 { queue.append(message) }
    while let first = queue.first, first.index <= delivered { queue.removeFirst() }
    if !queue.isEmpty { parked[Int(target)] = queue }
  }
}
