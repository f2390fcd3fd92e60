internal import CCycladesColumns

extension JobCounter {
  /// Adds to the counter, from the `map` or `reduce` of a ``TypedJob`` that has it among its
  /// ``TypedJob/counters``. Outside a job it does nothing.
  public func increment(by amount: Int = 1) {
    unsafe cyc_task_counters().pointee?[index] &+= amount
  }
}

extension PairMemory {
  /// Lets `JobCounter.increment` reach the task's counters during `body`.
  func counting<Result>(_ body: () throws -> Result) rethrows -> Result {
    let outer = unsafe cyc_task_counters().pointee
    unsafe cyc_task_counters().pointee = counters
    defer { unsafe cyc_task_counters().pointee = outer }
    return try body()
  }
}
