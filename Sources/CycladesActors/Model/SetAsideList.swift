import CycladesState
import DequeModule
import HashTreeCollections

/// The set-aside messages of a shard.
struct SetAsideList: Codable {
  struct Entry: Codable {
    /// From the sequence of the shard's messages, as of when it was set aside.
    var number: UInt64
    var envelope: Envelope
    var timer: ExactString?
    var reason: String
  }

  /// Sorted by number.
  private(set) var entries = Deque<Entry>()
  /// By path and name, the numbers of those that timers sent.
  private var timers = TreeDictionary<ExactString, [ExactString: UInt64]>()

  mutating func add(_ message: Entry) {
    entries.append(message)
    if let name = message.timer {
      timers[message.envelope.actor.path, default: [:]][name] = message.number
    }
  }

  mutating func remove(_ number: UInt64) -> Entry? {
    guard let index = entries.index(of: number, by: \.number) else { return nil }
    let message = entries.remove(at: index)
    if let name = message.timer {
      let path = message.envelope.actor.path
      timers[path]?[name] = nil
      if timers[path]?.isEmpty == true { timers[path] = nil }
    }
    return message
  }

  mutating func removeTimer(_ name: ExactString, of path: ExactString) {
    if let number = timers[path]?[name] { _ = remove(number) }
  }

  mutating func removeTimers(of actor: ActorAddress, andMessages: Bool) {
    guard timers.removeValue(forKey: actor.path) != nil || andMessages else { return }
    entries.removeAll { $0.envelope.actor == actor && (andMessages || $0.timer != nil) }
  }
}
