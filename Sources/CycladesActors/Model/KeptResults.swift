import CycladesState

/// The result of the last committed call of each caller's slot, which answers a retry.
struct KeptResults: Codable {
  private struct Entry: Codable {
    var sequence: UInt64 = 0
    var keptAt: UInt64 = 0
    var result = SmallBytes.empty

    mutating func keep(_ new: RawSpan, sequence: UInt64, at time: UInt64) {
      // A call whose caller has timed out may commit after the next one of its slot.
      guard sequence > self.sequence else { return }
      self.sequence = sequence
      keptAt = time
      result.assign(new)
    }
  }

  private struct Session: Codable {
    let id: UInt64
    var slots: [Entry] = []
  }

  /// Sorted by ID.
  private var sessions: [Session] = []
  private var sweptAt: UInt64 = 0

  /// The last call of the same slot.
  subscript(call: CallID) -> (sequence: UInt64, result: SmallBytes)? {
    guard let index = sessions.index(of: call.session, by: \.id),
      call.slot < sessions[index].slots.count
    else { return nil }
    let entry = sessions[index].slots[Int(call.slot)]
    return (entry.sequence, entry.result)
  }

  mutating func keep(_ result: RawSpan, of call: CallID, at time: UInt64) {
    if time >= sweptAt + CallID.lifetimeMilliseconds / 6 { expire(at: time) }
    let index = sessions.index(notBelow: call.session) { $0.id }
    if index == sessions.count || sessions[index].id != call.session {
      sessions.insert(Session(id: call.session), at: index)
    }
    while sessions[index].slots.count <= call.slot { sessions[index].slots.append(Entry()) }
    sessions[index].slots[Int(call.slot)].keep(result, sequence: call.sequence, at: time)
  }

  private mutating func expire(at time: UInt64) {
    sweptAt = time
    sessions = sessions.compactMap { session in
      let slots = session.slots.map {
        $0.keptAt + CallID.lifetimeMilliseconds > time ? $0 : Entry()
      }
      return slots.lastIndex { $0.sequence > 0 }.map {
        Session(id: session.id, slots: Array(slots[...$0]))
      }
    }
  }
}
