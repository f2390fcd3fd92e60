import CycladesPaxos

/// Maps a group's slots to their newest durable records. The slots are contiguous, with a hole
/// wherever a record is damaged and not replaced yet.
///
/// ```
///   slots   1 ............ base | base + 1 ............ last |
///           in a snapshot       | in the log                 | nothing yet
/// ```
struct SlotIndex {
  /// A snapshot covers all slots up to this one; they are not in the log.
  private(set) var base: Slot
  private var locations: [LogLocation] = []
  /// The first slot whose record was damaged.
  private(set) var firstHole: Slot?

  /// Located after every segment, so that a hole does not keep one from being dropped.
  private static let hole = LogLocation(segment: .max, offset: 0, byteCount: 0)

  init(base: Slot = 0) { self.base = base }

  /// The last slot with a record or a hole; `base` when there is none.
  var last: Slot { base + Slot(locations.count) }

  /// Whether no slot has a record or a hole.
  var isEmpty: Bool { locations.isEmpty }

  /// The record of a slot; `nil` outside of `base + 1 ... last`, and for a hole.
  subscript(slot: Slot) -> LogLocation? {
    guard slot > base && slot <= last else { return nil }
    let location = locations[Int(slot - base) - 1]
    return location.byteCount == 0 ? nil : location
  }

  /// The slots whose record was damaged.
  ///
  /// - Complexity: O(*n*) in the number of records.
  var holes: [Slot] {
    locations.indices.filter { locations[$0].byteCount == 0 }.map { base + 1 + Slot($0) }
  }

  /// The size of the records after a slot. Of more than 4,096 it is estimated from a sample.
  func byteCount(after slot: Slot) -> Int {
    guard slot < last else { return 0 }
    let first = Int(max(slot, base) - base)
    let step = (locations.count - first) / 4096 + 1
    return step
      * stride(from: first, to: locations.count, by: step).reduce(0) {
        $0 + Int(locations[$1].byteCount)
      }
  }

  /// Appends or replaces the record of a slot, unless a snapshot covers it. False if earlier slots
  /// are missing.
  mutating func enter(_ location: LogLocation, slot: Slot) -> Bool {
    if slot <= base { return true }
    if slot > last + 1 { return false }
    if slot == last + 1 {
      locations.append(location)
    } else {
      locations[Int(slot - base) - 1] = location
      if slot == firstHole { findFirstHole(after: slot) }
    }
    return true
  }

  /// Turns the slots from `slot` through the last into holes.
  mutating func lose(from slot: Slot) {
    guard slot <= last else { return }
    for position in Int(max(slot, base + 1) - base - 1)..<locations.count {
      makeHole(base + 1 + Slot(position))
    }
  }

  /// Turns one slot into a hole; it may lie beyond the last.
  mutating func lose(_ slot: Slot) {
    guard slot > base else { return }
    extend(through: slot)
    makeHole(slot)
  }

  private mutating func makeHole(_ slot: Slot) {
    locations[Int(slot - base) - 1] = SlotIndex.hole
    firstHole = min(firstHole ?? slot, slot)
  }

  private mutating func findFirstHole(after slot: Slot) {
    let position = locations[Int(slot - base)...].firstIndex { $0.byteCount == 0 }
    firstHole = position.map { base + 1 + Slot($0) }
  }

  /// Appends holes through `slot`.
  mutating func extend(through slot: Slot) {
    if last < slot, firstHole == nil { firstHole = last + 1 }
    while last < slot { locations.append(SlotIndex.hole) }
  }

  /// Forgets the records through `slot`, which a snapshot covers.
  ///
  /// - Complexity: O(*n*) in the number of records that stay.
  mutating func drop(through slot: Slot) {
    guard slot > base else { return }
    if slot >= last {
      locations.removeAll()
    } else {
      locations.removeFirst(Int(slot - base))
    }
    base = slot
    if let firstHole, firstHole <= slot { findFirstHole(after: slot) }
  }

  /// The last slot whose record is in this segment or an earlier one; `base` if there is none.
  func last(inSegmentsThrough number: UInt64) -> Slot {
    let position = locations.lastIndex { UInt64($0.segment) <= number }
    return base + Slot((position ?? -1) + 1)
  }
}
