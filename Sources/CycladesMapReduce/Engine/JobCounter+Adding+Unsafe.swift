internal import CCycladesColumns

extension JobCounter {
  /// Adds to the counter, from the `map` or `reduce` of a ``TypedJob`` that has it among its
  /// ``TypedJob/counters``. Outside a job it does nothing.
  public func increment(by amount: Int = 1) {
    if let counters = unsafe cyc_task_counters().pointee { unsafe add(amount, to: counters) }
  }

  @inlinable @inline(__always) func add(_ amount: Int, to counters: UnsafeMutablePointer<Int>) {
    unsafe counters[index] &+= amount
    unsafe counters[Self.limit &+ index] |= tag
  }

  static func checkDistinct(_ counters: [JobCounter]) throws {
    for counter in counters {
      guard let other = counters.first(where: { $0.index == counter.index && $0 != counter }) else {
        continue
      }
      throw MapReduceError(
        .usage, "the counters \"\(counter.name)\" and \"\(other.name)\" have the same index")
    }
  }
}

extension PairMemory {
  /// Notes the job's counters before a row that may be skipped.
  @usableFromInline func saveCounts() {
    unsafe (counters + Self.savedIndex).update(from: counters, count: JobCounter.limit)
  }

  /// Takes back what was counted since then.
  @usableFromInline func restoreCounts() {
    unsafe counters.update(from: counters + Self.savedIndex, count: JobCounter.limit)
  }

  /// Lets `JobCounter.increment` reach the task's counters during `body`.
  func counting<Result>(_ body: () throws -> Result) rethrows -> Result {
    let outer = unsafe cyc_task_counters().pointee
    unsafe cyc_task_counters().pointee = counters
    defer { unsafe cyc_task_counters().pointee = outer }
    return try body()
  }
}
