import CycladesState
import HashTreeCollections

/// The deleted actors whose idempotency keys may still have results.
///
/// `apply` reads no run, so the leader finds those keys and has them overwritten. Until then, repeats and
/// backups see them as erased.
struct Erasures: Codable, Sendable {
  struct Entry: Codable, Sendable {
    /// Differs for each deletion.
    let number: UInt64
    /// The keys of calls after the deletion.
    fileprivate var spared = TreeSet<ExactString>()
  }

  /// Overwrites some keys of one deletion.
  struct Step: Codable, Sendable {
    struct Key: Codable, Sendable {
      let name: ExactString
      let deadline: UInt64
    }

    let path: ExactString
    let number: UInt64
    var keys: [Key] = []
    var isLast = true
  }

  /// By path.
  private(set) var entries = TreeDictionary<ExactString, Entry>()

  mutating func add(_ actor: ActorAddress, number: UInt64) {
    entries[actor.path] = Entry(number: number)
  }

  mutating func spare(_ name: String, of actor: ActorAddress) {
    entries[actor.path]?.spared.insert(ExactString(name))
  }

  func covers(_ name: String, _ stored: SmallBytes) -> Bool {
    guard let actor = CallKey.actor(ofStoredName: name), let entry = entries[actor.path] else {
      return false
    }
    return !entry.spared.contains(ExactString(name)) && KeyedResult(stored).hasData
  }

  /// A step that a later deletion has overtaken is void, because its keys may have been used anew.
  mutating func apply(_ step: Step, to effects: Effects?) {
    guard let entry = entries[step.path], entry.number == step.number else { return }
    for key in step.keys where !entry.spared.contains(key.name) {
      effects?.keep(result: KeyedResult.erased, for: key.name.text, until: key.deadline)
    }
    if step.isLast { entries[step.path] = nil }
  }
}

extension ActorShard {
  /// What counts as stored under an idempotency key.
  func keyedResult(_ stored: SmallBytes, named name: String) -> SmallBytes {
    erasures?.covers(name, stored) == true ? KeyedResult.erased : stored
  }
}
