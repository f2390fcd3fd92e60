/// What a replica knows about its own state: its recent digests, and how they compare with the
/// leader's.
struct StateDigests {
  /// A slot that a leader audits. Its digest is kept however many slots are applied before the
  /// verdict arrives.
  struct Checkpoint {
    let slot: Slot
    /// The leader's digest or, in a verdict, the quorum's.
    var expected: UInt64
    var isVerdict: Bool
    /// This replica's digest; nil until it has applied the slot.
    var own: UInt64?
  }

  /// The last applied slot with a digest.
  private(set) var newest: Slot = 0
  /// A ring of the digests of the slots `oldest...newest`, at most `ringSize` of them.
  private var ring: [UInt64] = []
  private var oldest: Slot = 1
  /// Ordered by slot.
  private var checkpoints: [Checkpoint] = []
  /// The first checkpoint that is not applied yet.
  private var firstPending = Slot.max

  /// The last slots at which the state matched, and did not match, a leader's or a quorum's.
  private(set) var matched: Slot = 0
  private var mismatched: Slot = 0

  /// A request arrives about when its slot is applied, so the ring only has to cover reordered
  /// messages.
  private static let ringSize: Slot = 64
  private static let checkpointsMax = 32

  /// Whether the last comparison with a leader's state failed.
  var isDisputed: Bool { mismatched > matched }

  /// Whether a leader waits for the digest of a slot that is not applied yet.
  var hasPending: Bool { firstPending != .max }

  /// The digest after a recent slot.
  subscript(_ slot: Slot) -> UInt64? {
    guard slot >= oldest, slot <= newest, newest - slot < Self.ringSize else { return nil }
    return ring[Int(slot % Self.ringSize)]
  }

  /// Records the digest after an applied slot, and returns the checkpoint at that slot, if there is
  /// one.
  mutating func record(_ digest: UInt64, after slot: Slot) -> Checkpoint? {
    if ring.isEmpty { ring = Array(repeating: 0, count: Int(Self.ringSize)) }
    if slot != newest + 1 { oldest = slot }
    newest = slot
    ring[Int(slot % Self.ringSize)] = digest
    guard slot >= firstPending else { return nil }
    defer { findPending() }
    // A snapshot may have skipped some.
    checkpoints.removeAll { $0.own == nil && $0.slot < slot }
    guard let index = checkpoints.firstIndex(where: { $0.slot == slot }) else { return nil }
    checkpoints[index].own = digest
    return checkpoints[index]
  }

  /// Records a leader's request or verdict, and returns its checkpoint if the slot is applied.
  mutating func expect(_ digest: UInt64, after slot: Slot, isVerdict: Bool) -> Checkpoint? {
    defer { findPending() }
    if let index = checkpoints.firstIndex(where: { $0.slot == slot }) {
      if isVerdict, checkpoints[index].expected != digest { discardRequests(after: index) }
      if isVerdict || !checkpoints[index].isVerdict {
        checkpoints[index].expected = digest
        checkpoints[index].isVerdict = isVerdict
      }
      return checkpoints[index].own == nil ? nil : checkpoints[index]
    }
    let checkpoint = Checkpoint(slot: slot, expected: digest, isVerdict: isVerdict, own: self[slot])
    guard checkpoint.own != nil || slot > newest else { return nil }
    if checkpoints.count == Self.checkpointsMax, checkpoints[0].own != nil {
      checkpoints.removeFirst()
    }
    // A lagging replica keeps the oldest ones: it would never reach a checkpoint that keeps moving
    // ahead.
    if checkpoints.count < Self.checkpointsMax {
      let index = checkpoints.firstIndex { $0.slot > slot } ?? checkpoints.count
      checkpoints.insert(checkpoint, at: index)
    }
    return checkpoint.own == nil ? nil : checkpoint
  }

  /// Records the result of a comparison.
  mutating func noteComparison(after slot: Slot, isMatch: Bool) {
    if isMatch { matched = max(matched, slot) } else { mismatched = max(mismatched, slot) }
  }

  /// Forgets what was known about a state that a snapshot has replaced.
  mutating func replaceState() {
    checkpoints.removeAll { $0.own != nil }
    oldest = newest + 1
    matched = 0
    mismatched = 0
  }

  /// The leader was outvoted at a checkpoint, so its digests of later slots are no evidence.
  private mutating func discardRequests(after index: Int) {
    let slot = checkpoints[index].slot
    checkpoints.removeAll { $0.slot > slot && !$0.isVerdict }
    mismatched = min(mismatched, slot)
  }

  private mutating func findPending() {
    firstPending = checkpoints.first { $0.own == nil }?.slot ?? .max
  }
}
