import CycladesPaxos
import Synchronization

/// A replica at the mercy of bytes, which choose what happens to it: whatever well-formed messages come,
/// from whomever, it must not trap, keep what it says to its shell, and hold no more than its window.
///
/// `FuzzTests` gives it random bytes, `Tests/Fuzz/FuzzStep.swift` those that a fuzzer finds worth trying.
struct FuzzedReplica {
  /// A payload that is counted while anybody holds it.
  private final class Value: Payload {
    static let count = Atomic(0)

    init(_ number: UInt64, isNoop: Bool = false, membership: Membership? = nil) {
      super.init(
        byteCount: 1, checksum: Checksum(low: number, high: 0), isNoop: isNoop,
        membership: membership)
      Value.count.add(1, ordering: .relaxed)
    }

    deinit { Value.count.subtract(1, ordering: .relaxed) }
  }

  private var input: ArraySlice<UInt8>
  private var core: Paxos
  private var effects: [Effect] = []
  private var now: UInt64 = 0
  private var token: UInt64 = 0
  private(set) var applied: Slot = 0
  private var waiting: Set<UInt64> = []

  private static let window = 8
  /// Ballots gather what others tell, and the window what was accepted: both within four windows, and
  /// a step may replace one with another.
  private static let payloadsMax = 16 * window

  /// Starts a replica of three, which the first byte may give a lease.
  init(_ bytes: [UInt8]) throws {
    input = bytes[...]
    let hasLease = (input.popFirst() ?? 0) % 2 == 0
    let configuration = Configuration(
      node: NodeID(1), members: [1, 2, 3].map { NodeID($0) }, window: Self.window,
      maximumReads: 4, lease: hasLease ? Lease() : nil)
    core = try Paxos(
      configuration, seed: 1, makeMembership: { Value(1, membership: $0) },
      makeNoop: { Value(0, isNoop: true) })
    core.start(now: now, into: &effects)
    check()
  }

  /// Does all that the bytes ask for.
  mutating func run() {
    var step: UInt64 = 0
    while !input.isEmpty {
      step += 1
      happen(step)
      check()
    }
  }

  private mutating func number(below end: UInt64) -> UInt64 {
    UInt64(input.popFirst() ?? 0) % end
  }

  private mutating func node() -> NodeID { NodeID(UInt32(number(below: 5))) }

  private mutating func happen(_ step: UInt64) {
    switch number(below: 24) {
    case 0...1:
      now += number(below: 256) << 20
      core.step(.tick(now: now), into: &effects)
    case 2...3: core.step(.persisted(token: token), into: &effects)
    case 4...5: _ = core.propose(Value(step), into: &effects)
    case 6:
      guard waiting.count < 64 else { return }
      waiting.insert(step)
      core.step(.read(id: step, now: now), into: &effects)
    case 7:
      guard waiting.count < 64 else { return }
      waiting.insert(step)
      core.step(.readHere(id: step), into: &effects)
    case 8: core.step(.connected(node(), incarnation: number(below: 3)), into: &effects)
    case 9:
      let slot = number(below: 255) % (core.compactable + 1)
      core.step(.compacted(through: slot), into: &effects)
    case 10:
      let slot = core.commit + number(below: 12)
      let isInstallable = core.canInstall(through: slot)
      core.step(.installed(through: slot), into: &effects)
      if isInstallable { applied = slot }
    case 11:
      let present = (2...3).filter { _ in number(below: 4) > 0 }.map { NodeID($0) }
      core.step(.idle(present: present), into: &effects)
    case 12:
      let event = number(below: 2) == 0 ? Event.silent(node(), now: now) : .ended(node(), now: now)
      core.step(event, into: &effects)
    case 13:
      if applied > 0 { core.noteState(number(below: 3), behind: applied, into: &effects) }
    case 14: try? core.transferLeadership(to: node(), into: &effects)
    case 15: _ = try? core.propose(membership: members(), into: &effects)
    default:
      let message = message()
      core.step(
        .received(message, from: node(), incarnation: number(below: 3)), into: &effects)
    }
  }

  /// What the shell relies on.
  private mutating func check() {
    for effect in effects {
      switch effect {
      case .persistPromise(_, let new), .persistEntry(_, let new):
        precondition(new == token + 1)
        token = new
      case .apply(let entry):
        precondition(entry.slot == applied + 1, "slots are applied once and in order")
        applied = entry.slot
      case .readReady(let id), .readRefused(let id):
        precondition(waiting.remove(id) != nil, "a read is answered once")
      case .provide(_, let from, let through):
        precondition(from <= through && through <= core.commit)
      case .provideSnapshot(let node): precondition(node != NodeID(1) && core.compacted > 0)
      case .membershipChanged(let membership, let from):
        precondition(from > core.commit && membership == core.schedule.next)
      case .send(_, let node, let after):
        precondition(node != NodeID(1) && node.rawValue != 0)
        precondition(after ?? 0 <= token)
      case .stateDiffers(let slot, _): precondition(slot <= core.commit)
      case .roleChanged: break
      }
    }
    effects.removeAll(keepingCapacity: true)
    precondition(core.commit == applied)
    let held = Value.count.load(ordering: .relaxed)
    precondition(held <= Self.payloadsMax, "\(held) values are held")
  }

  // MARK: Messages

  // Numbers near the core's own, where they may do harm, and some that are far out.

  private mutating func slot() -> Slot {
    let choice = number(below: 64)
    if choice < 2 { return .max - choice }
    return (choice % 2 == 0 ? core.commit : core.last) &+ choice / 2 % 8 &- 3
  }

  private mutating func ballot() -> Ballot {
    let choice = number(below: 128)
    let node = NodeID(UInt32(choice % 4))
    if choice >= 124 { return Ballot(round: .max, node: node) }
    if choice % 16 < 4 { return core.ballot }
    let round = core.ballot.round &+ choice / 4 % 4
    return Ballot(round: round > 0 ? round - 1 : 0, node: node)
  }

  private mutating func range() -> ClosedRange<Slot>? {
    guard number(below: 3) == 0 else { return nil }
    let first = slot()
    return first...max(first, first &+ number(below: 5))
  }

  private mutating func members() -> [Member] {
    (0...number(below: 4)).map { _ in
      Member(
        id: node(), incarnation: number(below: 3),
        kind: Member.Kind.allCases[Int(number(below: 4))])
    }
  }

  private mutating func value() -> Payload {
    guard number(below: 8) == 0 else { return Value(7) }
    let number = core.schedule.current.number &+ UInt32(number(below: 3))
    return Value(1, membership: Membership(number: number, members: members()))
  }

  private mutating func entry(_ slot: Slot) -> Entry {
    Entry(slot: slot, ballot: ballot(), commit: slot &- number(below: 3), payload: value())
  }

  private mutating func entries() -> [Entry] {
    var slot = slot()
    return (0..<number(below: 6)).map { _ in
      defer { slot = number(below: 16) == 0 ? self.slot() : slot &+ 1 }
      return entry(slot)
    }
  }

  private mutating func message() -> Message {
    switch number(below: 20) {
    case 0: return .canvass(commit: slot(), token: number(below: 20))
    case 1:
      return .canvassReply(
        granted: number(below: 2) == 0, promised: ballot(), commit: slot(),
        token: number(below: 20))
    case 2: return .prepare(ballot(), from: slot(), after: number(below: 2) == 0 ? ballot() : nil)
    case 3...4:
      return .promise(
        ballot(), from: core.commit + 1, commit: slot(), entries: entries(), unknown: range())
    case 5: return .reject(round: core.ballot.round, promised: ballot(), commit: slot())
    case 6...7: return .accept(entry(slot()))
    case 8: return .accepted(ballot(), through: slot())
    case 9:
      return .heartbeat(ballot(), commit: slot(), last: slot(), round: number(below: 20))
    case 10: return .heartbeatReply(ballot(), through: slot(), round: number(below: 20))
    case 11: return .stand(ballot())
    case 12: return .fetch(from: slot(), round: slot())
    case 13: return .readIndex(token: number(below: 20))
    case 14: return .readIndexReply(token: number(below: 20), slot: slot())
    case 15:
      return .audit(
        ballot(), slot: slot(), digest: number(below: 3), isVerdict: number(below: 2) == 0)
    case 16: return .auditReply(ballot(), slot: slot(), digest: number(below: 3))
    case 17: return .quiesce(ballot(), commit: slot())
    default: return .learn(entries())
    }
  }
}
