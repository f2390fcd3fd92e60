internal import CycladesStateMachine

/// Names one attempt at a transaction.
struct TransactionID: Hashable, Comparable, FieldRecord {
  /// Random for each run of a reactor.
  var coordinator: UInt64 = 0
  var number: UInt64 = 0

  var digest: UInt64 { (coordinator &+ number) &* 0x9e37_79b9_7f4a_7c15 }

  static func < (a: Self, b: Self) -> Bool { (a.coordinator, a.number) < (b.coordinator, b.number) }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&coordinator, &number)
  }
}

/// The priority of a transaction, which it keeps through its attempts. The older one wins.
struct Ticket: Comparable, FieldRecord {
  var time: UInt64 = 0
  var id = TransactionID()

  static func < (a: Self, b: Self) -> Bool { (a.time, a.id) < (b.time, b.id) }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&time, &id)
  }
}

/// What all shards of an attempt are told.
struct Attempt: FieldRecord {
  var id = TransactionID()
  var ticket = Ticket()
  /// The time from which TTLs count, in milliseconds since 1970.
  var time: UInt64 = 0
  /// An encoded ``CommandAuthor``, or nothing.
  var author: [UInt8] = []

  /// How far before log time an attempt may begin, in milliseconds.
  private static let lagMax: UInt64 = 250

  /// Its time, unless a shard's log time shows that it is late, or its coordinator's clock wrong.
  func plausibleTime(at logTime: UInt64) -> UInt64 {
    time < logTime && logTime - time <= Self.lagMax ? time : logTime
  }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&id, &ticket, &time, &author)
  }
}
