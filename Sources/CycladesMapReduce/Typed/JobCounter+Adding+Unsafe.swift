internal import CCycladesColumns

extension JobCounter {
  /// Adds to the counter, from the `map` or `reduce` of a ``TypedJob`` that has it among its
  /// ``TypedJob/counters``. Outside a job it does nothing.
  public func increment(by amount: Int = 1) {
    unsafe cyc_task_counters().pointee?[index] &+= amount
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

  /// Names a count that none of these counters reports.
  static func unlisted(_ counts: [Int], among counters: [JobCounter]) -> String? {
    counts.indices.first { index in counts[index] != 0 && !counters.contains { $0.index == index } }
      .map { "the job increments a counter with the index \($0), which is not in its `counters`" }
  }
}

extension PairMemory {
  func warnOfUnlistedCounts(among listed: [JobCounter]) {
    let counts = unsafe Array(UnsafeBufferPointer(start: counters, count: JobCounter.limit))
    if let text = JobCounter.unlisted(counts, among: listed) { warn(text) }
  }

  /// Lets `JobCounter.increment` reach the task's counters during `body`.
  func counting<Result>(_ body: () throws -> Result) rethrows -> Result {
    let outer = unsafe cyc_task_counters().pointee
    unsafe cyc_task_counters().pointee = counters
    defer { unsafe cyc_task_counters().pointee = outer }
    return try body()
  }
}
