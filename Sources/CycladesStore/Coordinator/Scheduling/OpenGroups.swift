internal import CycladesStateMachine

/// The waiting transactions of a coordinator that others may join; see ``TransactionGroup``.
///
/// Transactions may share a group if they have a *signature* in common: a key, or an interactive script.
/// A group locks all its keys, so it is only for those that would lock each other out anyway.
final class OpenGroups {
  /// What decides which group a transaction is in.
  struct Membership {
    fileprivate enum State {
      case closed
      /// Others can join it under these signatures, until its next attempt.
      case open([UInt64])
      /// Its group has reached a limit, so it runs alone.
      case barred
    }

    /// Of its plan.
    var shardCount = 1
    /// The keys that its calls were to write in the shards where they have met a lock.
    var contendedKeys: [UInt64] = []
    /// A hash of its keys that have met a stalled lock or a silent shard, or 0. Only transactions with
    /// the same hash stay in one group.
    var stalledKeysHash: UInt64 = 0
    /// The group that it leads.
    fileprivate(set) var group: TransactionGroup?
    fileprivate var state = State.closed

    /// The hash for a plan, which does not tell its stalled keys from the others.
    static let anyStalledKeys: UInt64 = 1
  }

  private var leaders: [UInt64: Transaction] = [:]

  static func scriptSignature(of transaction: Transaction) -> UInt64? {
    Predictions.hash(transaction.program, transaction.coordinator.list, ignoresKey: true)
  }

  func removeAll() { leaders = [:] }

  func admits(_ transaction: Transaction) -> Bool {
    if case .barred = transaction.place.membership.state { return false }
    let mode = transaction.mode
    return (mode == .interactive || !mode.usesCalls && transaction.place.membership.shardCount > 1)
      && transaction.mayBeginWithCalls
      && TransactionGroup.admits(transaction.program, transaction.coordinator.list)
  }

  private func signatures(of transaction: Transaction) -> [UInt64] {
    guard admits(transaction) else { return [] }
    let membership = transaction.place.membership
    let script = transaction.mode.usesCalls ? Self.scriptSignature(of: transaction) : nil
    let keys = membership.contendedKeys + transaction.retries.hotKeyCandidates
    return ([script].compactMap { $0 } + keys).map { $0 ^ membership.stalledKeysHash }
  }

  /// Leaves a transaction's further attempts to a waiting one, if there is one with room.
  func join(_ transaction: Transaction) -> Bool {
    guard !leaders.isEmpty, transaction.group == nil,
      let leader = signatures(of: transaction).compactMap({ leaders[$0] }).first,
      transaction.retries.mayFollow(leader.retries)
    else { return false }
    add(transaction, to: leader)
    return true
  }

  /// Lets others join a transaction until its next attempt.
  func open(_ leader: Transaction) {
    close(leader)
    guard leader.group?.members.count ?? 0 < TransactionGroup.countMax else { return }
    let signatures = signatures(of: leader)
    if signatures.isEmpty { return }
    leader.place.membership.state = .open(signatures)
    for signature in signatures { leaders[signature] = leader }
  }

  func close(_ leader: Transaction) {
    guard case .open(let signatures) = leader.place.membership.state else { return }
    leader.place.membership.state = .closed
    for signature in signatures where leaders[signature] === leader { leaders[signature] = nil }
  }

  /// Whether the members of a group have met different stalled keys, or some of them none.
  func hasBystanders(_ leader: Transaction) -> Bool {
    let hash = leader.place.membership.stalledKeysHash
    return leader.group?.members.contains { $0.place.membership.stalledKeysHash != hash } == true
  }

  /// Forms a group for each set of stalled keys, which makes its next attempt.
  func split(_ first: Transaction) {
    var leaders = [first]
    for member in first.place.membership.group.take()?.members ?? [] {
      let hash = member.place.membership.stalledKeysHash
      if let leader = leaders.first(where: { $0.place.membership.stalledKeysHash == hash }) {
        add(member, to: leader)
      } else {
        leaders.append(member)
      }
    }
    for leader in leaders { leader.retries.isOverdue ? leader.timeOut() : leader.attempt() }
  }

  /// Has each transaction of a group go on alone.
  func dissolve(_ leader: Transaction) {
    for one in [leader] + (leader.place.membership.group.take()?.members ?? []) {
      close(one)
      one.place.membership.state = .barred
      one.retries.isOverdue ? one.timeOut() : one === leader ? one.attempt() : one.start()
    }
  }

  private func add(_ member: Transaction, to leader: Transaction) {
    let group = leader.group ?? TransactionGroup()
    leader.place.membership.group = group
    group.members.append(member)
    if group.members.count >= TransactionGroup.countMax { close(leader) }
  }
}
