internal import CCycladesRESP
internal import CCycladesTable

extension Shard {
  private static let keysPerCall = 64

  /// Prefetches the table entries of one command's keys: every `step`-th argument.
  func prefetch(_ arguments: Arguments, step: Int = 1) {
    guard arguments.count > step else { return }
    unsafe arguments.bytes.withUnsafeBytes { raw in
      let base = unsafe raw.baseAddress!.assumingMemoryBound(to: UInt8.self)
      unsafe withUnsafeTemporaryAllocation(of: cyc_table_key.self, capacity: Self.keysPerCall) {
        keys in
        var count = 0
        for index in stride(from: 0, to: arguments.count, by: step) {
          let place = arguments.place(index)
          unsafe keys.initializeElement(
            at: count, to: cyc_table_key(bytes: base + Int(place.offset), length: place.length))
          count += 1
          guard count == Self.keysPerCall || index + step >= arguments.count else { continue }
          unsafe table.prefetch(UnsafeBufferPointer(rebasing: keys[..<count]))
          count = 0
        }
      }
    }
  }
}
