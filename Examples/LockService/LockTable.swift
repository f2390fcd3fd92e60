import CycladesReplication
import FoundationEssentials

/// A request to the lock service.
enum LockRequest: Codable {
  /// Takes `lock` for `milliseconds` unless another owner holds it. The holder can renew it.
  case acquire(lock: String, owner: String, milliseconds: UInt64)
  /// Releases `lock`. Has no effect unless `owner` still holds it.
  case release(lock: String, owner: String)
  /// Returns the current holder of `lock`.
  case holder(lock: String)
}

/// The holder of a lock. `token` is a fencing token, which increases with each new holder. The
/// protected resource must reject a token lower than one it has seen, because a holder that was
/// paused does not know that its lease has expired.
struct Holder: Codable, Equatable {
  var owner: String
  var token: UInt64
  var until: UInt64
}

/// Replicated locks with leases. Leases expire by log time, so all replicas agree on when.
struct LockTable: StateMachine {
  private var holders: [String: Holder] = [:]

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    switch decode(command) {
    case .acquire(let lock, let owner, let milliseconds):
      let until = context.time &+ min(milliseconds, 86_400_000)
      if let holder = holders[lock], holder.owner != owner {
        encode(holder, to: &reply)
      } else {
        let holder = Holder(owner: owner, token: holders[lock]?.token ?? context.slot, until: until)
        holders[lock] = holder
        encode(holder, to: &reply)
      }
    case .release(let lock, let owner):
      if holders[lock]?.owner == owner { holders[lock] = nil }
      encode(holders[lock], to: &reply)
    case .holder(let lock): encode(holders[lock], to: &reply)
    case nil: encode(nil, to: &reply)
    }
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    if case .holder(let lock) = decode(query) { encode(holders[lock], to: &reply) }
  }

  var nextDeadline: UInt64? { holders.values.map(\.until).min() }

  mutating func advance(to time: UInt64) {
    holders = holders.filter { $0.value.until > time }
  }

  func snapshot() -> any SnapshotSource {
    WholeSnapshot(Array((try? JSONEncoder().encode(holders)) ?? Data()))
  }

  mutating func restore(_ part: RawSpan) throws {
    holders = try JSONDecoder().decode([String: Holder].self, from: Data([UInt8](copying: part)))
  }

  private func decode(_ bytes: RawSpan) -> LockRequest? {
    try? JSONDecoder().decode(LockRequest.self, from: Data([UInt8](copying: bytes)))
  }

  private func encode(_ holder: Holder?, to reply: inout Reply) {
    let encoder = JSONEncoder()
    // Replicas compare their replies byte for byte, so the key order must be deterministic.
    encoder.outputFormatting = .sortedKeys
    reply.append(contentsOf: (try? encoder.encode(holder)) ?? Data())
  }
}
