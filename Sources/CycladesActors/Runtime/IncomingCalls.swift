import CycladesReplicated
import CycladesState
import CycladesTransport

/// A leader's view of its callers' slots, which tells a new call from a duplicate.
struct IncomingCalls {
  enum Admission {
    case new
    /// Its caller has given up, or it is in progress.
    case ignored
    /// It may have committed, which the replica knows.
    case uncertain
  }

  private struct Session {
    let id: UInt64
    var usedAt: Instant
    /// The last call of each slot, and its work until it is answered.
    var slots: [(sequence: UInt64, work: Work?)] = []
  }

  /// Sorted by ID.
  private var sessions: [Session] = []

  /// The calls whose callers may still wait.
  var all: [Work] { sessions.flatMap { $0.slots.compactMap(\.work) } }

  private func index(of id: CallID) -> Int { sessions.index(notBelow: id.session) { $0.id } }

  mutating func admit(_ id: CallID, at now: Instant) -> Admission {
    let (index, slot) = (index(of: id), Int(id.slot))
    if index == sessions.count || sessions[index].id != id.session {
      sessions.insert(Session(id: id.session, usedAt: now), at: index)
    }
    sessions[index].usedAt = now
    while sessions[index].slots.count <= slot { sessions[index].slots.append((0, nil)) }
    let last = sessions[index].slots[slot].sequence
    if id.sequence != last { return id.sequence < last ? .ignored : last == 0 ? .uncertain : .new }
    guard let work = sessions[index].slots[slot].work else { return .uncertain }
    work.call?.isRetry = true
    return .ignored
  }

  /// The call must have been admitted, and be later than any of its slot that has committed.
  mutating func insert(_ work: Work, _ id: CallID) {
    sessions[index(of: id)].slots[Int(id.slot)] = (id.sequence, work)
  }

  /// The index of its session, if it is the last call of its slot.
  private func find(_ id: CallID) -> Int? {
    let (index, slot) = (index(of: id), Int(id.slot))
    guard index < sessions.count, sessions[index].id == id.session,
      slot < sessions[index].slots.count
    else { return nil }
    return sessions[index].slots[slot].sequence == id.sequence ? index : nil
  }

  func contains(_ id: CallID) -> Bool {
    find(id).flatMap { sessions[$0].slots[Int(id.slot)].work } != nil
  }

  /// False if its caller has given up, and reused the slot.
  @discardableResult mutating func remove(_ id: CallID) -> Bool {
    guard let index = find(id) else { return false }
    sessions[index].slots[Int(id.slot)].work = nil
    return true
  }

  mutating func expire(at now: Instant) {
    sessions.removeAll { now - $0.usedAt > .milliseconds(CallID.lifetimeMilliseconds) }
  }
}

extension TypedMachine<ActorShard> {
  /// The last committed call of the same slot, in either format.
  func keptResult(_ id: CallID) -> (sequence: UInt64, result: SmallBytes)? {
    let kept = state.held?.results[id]
    guard let old = effects.reply(for: id.idempotencyKey.name, at: 0),
      old.sequence > kept?.sequence ?? 0,
      let result = try? old.reply.withBytes({ try ActorRuntime.coder.output(from: $0) })
    else { return kept }
    return (old.sequence, result)
  }
}
