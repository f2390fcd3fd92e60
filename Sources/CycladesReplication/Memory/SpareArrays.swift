/// Emptied arrays, kept for their capacity so that a steady load allocates none.
struct SpareArrays<Element> {
  private var arrays: [[Element]] = []

  private static var countMax: Int { 8 }
  private static var capacityMax: Int { 1024 }

  mutating func take() -> [Element] { arrays.popLast() ?? [] }

  /// Takes over an array, to which there should be no other reference.
  mutating func recycle(_ array: inout [Element]) {
    guard arrays.count < Self.countMax, array.capacity <= Self.capacityMax else { return }
    array.removeAll(keepingCapacity: true)
    arrays.append(exchange(&array, with: []))
  }
}
