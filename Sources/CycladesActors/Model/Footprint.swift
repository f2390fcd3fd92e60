import CycladesState

/// What a leader knows of the stored state of an active actor, as of its last commit. The replicas
/// cannot work out how a commit changes a sealed state's size.
struct Footprint {
  /// `nil` if the actor is not stored.
  private(set) var byteCount: Int?
  /// Kept only if it has durable collections, since only deltas depend on it.
  private(set) var state: StoredState?
  /// The deltas that a cold activation would have to apply.
  var deltaByteCount = 0
  /// The number of seals at which the replicas had the whole state in their buffers.
  var bufferedAt: UInt64?

  init(_ stored: StoredState? = nil) {
    byteCount = stored?.byteCount
    if stored?.collections.isEmpty == false { state = stored }
  }

  /// Follows a commit.
  @inline(__always) mutating func advance(by change: StateChange?, effects: TurnEffects?)
    -> SizeChange
  {
    let before = byteCount
    if let effects, effects.restores || change == nil {
      // The replicas count a restored state themselves, and the next job loads it.
      if effects.deletes { reset(to: nil) }
    } else if let change {
      if change.isDelta { apply(change.bytes) } else { reset(to: change.bytes.count) }
    }
    return SizeChange(
      count: (byteCount == nil ? 0 : 1) - (before == nil ? 0 : 1),
      byteCount: (byteCount ?? 0) - (before ?? 0))
  }

  private mutating func apply(_ delta: SmallBytes) {
    if state == nil { state = StoredState() }
    delta.withBytes { state!.apply(delta: $0) }
    byteCount = state!.byteCount
    deltaByteCount += delta.count
  }

  private mutating func reset(to byteCount: Int?) {
    self.byteCount = byteCount
    if state != nil { retire() }
  }

  /// Frees large collections on another thread.
  mutating func retire() {
    state?.retireCollections()
    state = nil
    deltaByteCount = 0
  }
}
