internal import CycladesStateMachine

/// A participant's record of a transaction, from its vote until it learns the decision.
struct PreparedTransaction: FieldRecord {
  /// Its `time` is the one at which the share ran.
  var attempt = Attempt()
  var home: UInt32 = 0
  var timeout: UInt32 = 0
  var slot: UInt64 = 0
  var preparedAt: UInt64 = 0
  /// When the first of its keys expires.
  var validUntil = UInt64.max
  var footprint = Footprint()
  /// The sized commands that wrote in the trial run.
  var redo: [UInt8] = []
  var reassignment: Reassignment?
  /// Whether it is interactive, and so may still read and write its keys. Its workspace records that.
  var isInteractive = false

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&attempt, &home, &timeout, &slot)
    try coder.code(&preparedAt, &validUntil, &footprint, &redo)
    try coder.code(&reassignment)
  }
}

/// The home's record of a committed transaction, until all participants have applied it.
struct Decision: FieldRecord {
  var id = TransactionID()
  var slot: UInt64 = 0
  var writeBacks: [WriteBack] = []

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&id, &slot, &writeBacks)
  }
}

/// Keeps younger transactions from locking the keys that an older one, or a command, waits for.
struct Claim: FieldRecord {
  var ticket = Ticket()
  var until: UInt64 = 0
  var footprint = Footprint()

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&ticket, &until, &footprint)
  }
}

/// The connections that have a deferred command, with the log time at which it was deferred.
struct Fences {
  var connections: [UInt64: UInt64] = [:]

  /// Whether a command must be deferred too. A connection's first command ends its fence.
  @inline(__always)
  mutating func defers(_ tag: ConnectionTag) -> Bool {
    if connections.isEmpty { return false }
    if tag.isFirst { connections[tag.connection] = nil }
    return !tag.isFirst && connections[tag.connection] != nil
  }

  mutating func remove(before time: UInt64) {
    connections = connections.filter { $0.value >= time }
  }
}

/// A shard's replicated state of transactions across shards.
struct TransactionState {
  private(set) var prepared: [TransactionID: PreparedTransaction] = [:]
  private(set) var decisions: [TransactionID: Decision] = [:]
  /// The decisions on blind writes that share their locks, in their order.
  private var order: [TransactionID] = []
  /// For each coordinator, the number up to which undecided attempts are aborted. Unlike a record for
  /// each attempt, it needs no clock to bound its size.
  private var aborted: [UInt64: UInt64] = [:]
  /// The oldest first.
  private var claims: [Claim] = []
  var fences = Fences()
  /// Of the prepared transactions and the decisions; 0 without any.
  private(set) var digest: UInt64 = 0

  /// Durations in milliseconds of log time. A fence lasts far longer than a request.
  private static let (claimLifetime, stallAge): (UInt64, UInt64) = (1000, 500)
  static let fenceLifetime: UInt64 = 1 << 15
  private static let claimsMax = 256

  var isEmpty: Bool {
    prepared.isEmpty && decisions.isEmpty && aborted.isEmpty && claims.isEmpty
      && fences.connections.isEmpty
  }

  // MARK: - Prepared transactions

  mutating func add(_ transaction: PreparedTransaction) {
    prepared[transaction.attempt.id] = transaction
    digest &+= transaction.attempt.id.digest
  }

  mutating func extendTimeout(of id: TransactionID, to timeout: UInt32) {
    if timeout > prepared[id]?.timeout ?? .max { prepared[id]?.timeout = timeout }
  }

  mutating func remove(_ id: TransactionID) -> PreparedTransaction? {
    guard let transaction = prepared.removeValue(forKey: id) else { return nil }
    digest &-= id.digest
    return transaction
  }

  /// Whether a transaction that was prepared up to a log slot has writes to apply.
  func hasWriters(upTo slot: UInt64) -> Bool {
    prepared.values.contains { $0.slot <= slot && $0.footprint.isWrite }
  }

  func activeWriters(at time: UInt64) -> [TransactionID] {
    prepared.values.filter { $0.footprint.isWrite && time <= $0.preparedAt + Self.stallAge }.map(
      \.attempt.id)
  }

  /// Whether a key that a commit still needs has expired by `time`.
  func holdsExpiredKey(at time: UInt64) -> Bool {
    !prepared.isEmpty
      && prepared.values.contains {
        $0.validUntil <= time && ($0.footprint.isWrite || $0.isInteractive)
      }
  }

  /// The keys that have been locked for long.
  func stalledKeys(at time: UInt64) -> some Sequence<Footprint> {
    prepared.values.lazy.filter { $0.preparedAt + Self.stallAge < time }.map(\.footprint)
  }

  func holders(of footprint: Footprint, besides ticket: Ticket? = nil) -> [TransactionID] {
    prepared.values.filter {
      $0.attempt.ticket != ticket && $0.footprint.conflicts(with: footprint)
    }.map(\.attempt.id)
  }

  // MARK: - Claims

  func claimedKeys(of ticket: Ticket) -> Footprint? {
    claims.first { $0.ticket == ticket }?.footprint
  }

  func isClaimed(_ footprint: Footprint, before ticket: Ticket) -> Bool {
    claims.contains { $0.ticket < ticket && $0.footprint.conflicts(with: footprint) }
  }

  /// Whether an interactive transaction may wait for some keys without giving up its locks. It waits
  /// only for younger ones, and for others that never wait or will yield, so there is no deadlock (wait-die).
  func mayWait(for footprint: Footprint, _ ticket: Ticket) -> Bool {
    !isClaimed(footprint, before: ticket)
      && !prepared.values.contains {
        $0.isInteractive && $0.attempt.ticket < ticket && $0.footprint.conflicts(with: footprint)
      }
  }

  /// Records that a transaction waits for keys, unless their holder is stalled.
  @discardableResult
  mutating func claim(_ footprint: Footprint, _ ticket: Ticket, at time: UInt64)
    -> StepError
  {
    dropClaim(ticket)
    if stalledKeys(at: time).contains(where: footprint.conflicts) { return .stalled }
    let claim = Claim(ticket: ticket, until: time + Self.claimLifetime, footprint: footprint)
    claims.insert(claim, at: claims.firstIndex { ticket < $0.ticket } ?? claims.count)
    if claims.count > Self.claimsMax { claims.removeLast() }
    return .conflict
  }

  mutating func dropClaim(_ ticket: Ticket) {
    if !claims.isEmpty { claims.removeAll { $0.ticket == ticket } }
  }

  mutating func expireClaims(at time: UInt64) {
    if !claims.isEmpty { claims.removeAll { $0.until <= time } }
  }

  // MARK: - Decisions

  func isAborted(_ id: TransactionID) -> Bool { id.number <= aborted[id.coordinator] ?? 0 }

  mutating func abort(_ id: TransactionID) {
    if !isAborted(id) { aborted[id.coordinator] = id.number }
  }

  func verdict(on id: TransactionID) -> Verdict? {
    decisions[id].map {
      Verdict(
        slot: $0.slot, writeBacks: $0.writeBacks,
        predecessors: Array(order[..<(order.firstIndex(of: id) ?? 0)]))
    }
  }

  mutating func record(_ decision: Decision, isOrdered: Bool = false) {
    if isOrdered { order.append(decision.id) }
    if decisions.updateValue(decision, forKey: decision.id) == nil { digest &-= decision.id.digest }
  }

  mutating func forget(_ id: TransactionID) {
    if let index = order.firstIndex(of: id) { order.remove(at: index) }
    if decisions.removeValue(forKey: id) != nil { digest &+= id.digest }
  }
}

extension TransactionState: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    for transaction in try [PreparedTransaction](from: &reader) { add(transaction) }
    for decision in try [Decision](from: &reader) { record(decision) }
    try reader.code(&claims)
    aborted = try Self.pairs(from: &reader)
    fences.connections = try Self.pairs(from: &reader)
    if !reader.isAtEnd { try reader.code(&order) }
  }

  func encode(to bytes: inout Reply) {
    prepared.values.sorted { $0.attempt.id < $1.attempt.id }.encode(to: &bytes)
    decisions.values.sorted { $0.id < $1.id }.encode(to: &bytes)
    claims.encode(to: &bytes)
    for pairs in [aborted, fences.connections] {
      let keys = pairs.keys.sorted()
      keys.encode(to: &bytes)
      keys.map { pairs[$0]! }.encode(to: &bytes)
    }
    if !order.isEmpty { order.encode(to: &bytes) }
  }

  private static func pairs(from reader: inout ByteReader) throws(RecordError) -> [UInt64: UInt64] {
    let (keys, values) = (try [UInt64](from: &reader), try [UInt64](from: &reader))
    return Dictionary(zip(keys, values), uniquingKeysWith: max)
  }
}
