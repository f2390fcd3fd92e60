internal import CycladesRing
internal import CycladesStateMachine

/// The keys that a command or a share uses, as hashes. A collision only causes a needless conflict.
struct Footprint: FieldRecord {
  enum Access: UInt8 { case unused, read, write }

  var reads: [UInt64] = []
  var writes: [UInt64] = []
  /// How it uses the shard as a whole, as DBSIZE and FLUSHDB do.
  var whole = Access.unused
  /// For blind writes, their home. Those with the same home share their locks: they read nothing, and
  /// every shard applies them in the order of that home's decisions.
  var orderedBy: UInt32?

  private static let orderedFlag: UInt8 = 0x80

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    var flags = whole.rawValue | (orderedBy == nil ? 0 : Self.orderedFlag)
    try coder.code(&reads, &writes, &flags)
    whole = Access(rawValue: flags & ~Self.orderedFlag) ?? .write
    if flags & Self.orderedFlag != 0 { try coder.code(&orderedBy) }
  }

  var isWrite: Bool { !writes.isEmpty || whole == .write }

  /// A name has one lock in all databases, so that MOVE needs no second one.
  static func hash(_ key: RawSpan) -> UInt64 { Ring.position(of: KeyName.own(key)) }

  mutating func add(_ hash: UInt64, isWrite: Bool) {
    if isWrite { writes.append(hash) } else { reads.append(hash) }
  }

  mutating func addWhole(isWrite: Bool) { whole = isWrite || whole == .write ? .write : .read }

  /// What it locks beyond another.
  func subtracting(_ held: Footprint) -> Footprint {
    var known = Set(held.writes)
    var rest = Footprint(writes: writes.filter { known.insert($0).inserted })
    known.formUnion(held.reads)
    rest.reads = reads.filter { known.insert($0).inserted }
    if whole.rawValue > held.whole.rawValue { rest.whole = whole }
    return rest
  }

  mutating func formUnion(_ other: Footprint) {
    reads += other.reads
    writes += other.writes
    if other.whole != .unused { addWhole(isWrite: other.whole == .write) }
  }

  func conflicts(with other: Footprint) -> Bool {
    if orderedBy != nil, orderedBy == other.orderedBy { return false }
    if reads.count + writes.count > other.reads.count + other.writes.count {
      return other.conflicts(with: self)
    }
    // A table costs more than comparing a few keys.
    if reads.count + writes.count <= 4, whole == .unused, other.whole == .unused {
      return writes.contains { other.writes.contains($0) || other.reads.contains($0) }
        || reads.contains(where: other.writes.contains)
    }
    var locks = LockTable()
    locks.add(self)
    return locks.blocks(other)
  }
}
