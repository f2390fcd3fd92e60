/// A batch of up to 64 pairs: where emitters put them and the C core takes them.
@usableFromInline @safe final class PairMemory {
  @usableFromInline static let capacity = 64

  /// The size of copied keys and values at which a batch is drained early.
  @usableFromInline static let batchBytes = 1 << 20

  /// The most bytes of keys, and of values, that one batch may hold; so no pair can be larger.
  static let limit = 1 << 28

  /// The place among `counters`, after their tags, that is set when a `FixedDecimal` overflows.
  static let overflowIndex = 2 * JobCounter.limit
  /// Where `saveCounts` keeps its copy.
  static let savedIndex = overflowIndex + 1

  @usableFromInline let keys: UnsafeMutablePointer<UnsafePointer<UInt8>?>
  @usableFromInline let lengths: UnsafeMutablePointer<UInt32>
  @usableFromInline let valueLengths: UnsafeMutablePointer<UInt32>
  /// The job's own counters for the running task, and then their tags; see `JobCounter.add`.
  @usableFromInline let counters: UnsafeMutablePointer<Int>
  /// Where the table keeps the value of each key of the batch.
  @usableFromInline let places: UnsafeMutablePointer<UnsafeMutablePointer<UInt64>?>
  /// The record that is being mapped, for the crash handler.
  @usableFromInline let record: UnsafeMutablePointer<UnsafePointer<UInt8>?>
  @usableFromInline let keyRegion: Region
  @usableFromInline let valueRegion: Region

  /// The counters that the running task's commands have reported.
  var namedCounters: [String: Int] = [:]
  /// Those that are among them.
  var findings: Set<Finding> = []

  init() throws {
    keyRegion = try Region(scratchReserving: PairMemory.limit)
    valueRegion = try Region(scratchReserving: PairMemory.limit)
    unsafe keys = .allocate(capacity: PairMemory.capacity)
    unsafe lengths = .allocate(capacity: PairMemory.capacity)
    unsafe valueLengths = .allocate(capacity: PairMemory.capacity)
    unsafe places = .allocate(capacity: PairMemory.capacity)
    unsafe keys.initialize(repeating: nil, count: PairMemory.capacity)
    unsafe lengths.initialize(repeating: 0, count: PairMemory.capacity)
    unsafe valueLengths.initialize(repeating: 0, count: PairMemory.capacity)
    unsafe places.initialize(repeating: nil, count: PairMemory.capacity)
    unsafe record = .allocate(capacity: 1)
    unsafe record.initialize(to: nil)
    unsafe counters = .allocate(capacity: Self.savedIndex + JobCounter.limit)
    unsafe counters.initialize(repeating: 0, count: Self.savedIndex + JobCounter.limit)
  }

  deinit {
    unsafe keys.deallocate()
    unsafe lengths.deallocate()
    unsafe valueLengths.deallocate()
    unsafe places.deallocate()
    unsafe counters.deallocate()
    unsafe record.deallocate()
  }

  func count(_ counter: JobCounter, _ amount: Int) { unsafe counter.add(amount, to: counters) }

  /// Reports a warning to the user, among the named counters.
  func warn(_ text: String) {
    guard namedCounters.keys.count(where: { $0.hasPrefix(JobSummary.warningPrefix) }) < 8 else {
      return
    }
    namedCounters[JobSummary.warningPrefix + text] = 1
  }

  /// Throws if the task has added to a counter that the job does not list.
  func checkCounters(_ listed: [JobCounter]) throws {
    for index in 0..<JobCounter.limit {
      let tags = unsafe counters[JobCounter.limit + index]
      guard tags != 0, !listed.contains(where: { $0.index == index && $0.tag == tags }) else {
        continue
      }
      throw MapReduceError(
        .usage,
        "the job increments a counter with the index \(index) that is not in its `counters`; list it "
          + "there, with an index of its own")
    }
  }

  /// Returns the job's counters and resets them to zero.
  func takeCounters() -> [Int] {
    let taken = unsafe Array(UnsafeBufferPointer(start: counters, count: JobCounter.limit))
    unsafe counters.update(repeating: 0, count: Self.savedIndex)
    namedCounters = [:]
    findings = []
    return taken
  }

  /// The values of the batch, back to back, as words.
  @usableFromInline var values: UnsafeMutablePointer<UInt64> {
    unsafe valueRegion.start.assumingMemoryBound(to: UInt64.self)
  }
}

/// Tells whether a `FixedDecimal` has overflowed in the running task.
@usableFromInline @safe struct OverflowFlag {
  @usableFromInline let place: UnsafeMutablePointer<Int>

  @inlinable @inline(__always) var isSet: Bool { unsafe place.pointee != 0 }

  /// Clears the flag, and returns whether it was set.
  @inlinable @inline(__always) func take() -> Bool {
    guard isSet else { return false }
    unsafe place.pointee = 0
    return true
  }
}

extension PairMemory {
  @usableFromInline var overflow: OverflowFlag {
    unsafe OverflowFlag(place: counters + Self.overflowIndex)
  }
}
