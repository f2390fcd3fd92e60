/// Turns splits into pairs, in steps that are short enough for an event loop.
protocol SplitMapper: AnyObject {
  func begin(_ split: InputSplit)
  /// Returns false at the end of the split. May throw `InputNotReady`.
  func step() throws -> Bool
  /// Emits what it has held back. Called once, after the last split.
  func finish() throws
}

/// What a mapper works with.
struct MapContext {
  var format: RecordFormat
  let memory: TaskMemory
  let work: MapWork
  let access: InputAccess
  var windowBytes = 512 << 10
  /// Whether to track the current record for a `CrashReport`.
  var reportsCrashes = false
  var rowFiles: [(any RowFileFormat)?] = []

  func reader(of split: InputSplit) -> SplitReader {
    SplitReader(
      split, format: format, region: memory.window, access: access, windowBytes: windowBytes)
  }

  func beginWindow(_ window: UnsafeRawBufferPointer, at position: InputPosition) {
    work.beginWindow(at: position, byteCount: window.count)
    if reportsCrashes { unsafe CrashReport.setWindow(at: position, window) }
  }
}

/// Hands windows of whole records to a job's code.
@safe final class RecordMapper: SplitMapper {
  private let context: MapContext
  private let map: (UnsafeRawBufferPointer, MapWork) throws -> Void
  private var reader: SplitReader?

  init(_ context: MapContext, map: @escaping (UnsafeRawBufferPointer, MapWork) throws -> Void) {
    self.context = context
    unsafe self.map = unsafe map
  }

  func begin(_ split: InputSplit) { reader = context.reader(of: split) }

  func step() throws -> Bool {
    guard let reader else { return false }
    return try unsafe reader.withNextWindow { window in
      unsafe context.beginWindow(window, at: reader.position)
      try unsafe map(window, context.work)
    }
  }

  func finish() {}
}

/// Collects pairs that a mapper encodes itself: append to `key` and `value`, then `commit`.
@usableFromInline struct PairWriter: ~Copyable {
  @usableFromInline var key: ByteWriter
  @usableFromInline var value: ByteWriter
  @usableFromInline let memory: PairMemory
  @usableFromInline var drain: (Int) -> Void
  /// The pairs of the current batch, and where the last of them ends.
  @usableFromInline var count = 0
  @usableFromInline var keyEnd = 0
  @usableFromInline var valueEnd = 0

  init(_ memory: PairMemory, drain: @escaping (Int) -> Void) {
    self.memory = memory
    self.drain = drain
    key = ByteWriter(memory.keyRegion)
    value = ByteWriter(memory.valueRegion)
  }

  /// Writes to the task's output.
  @usableFromInline init(_ work: MapWork) { self.init(work.memory) { work.log?.append($0) } }

  @inlinable @inline(__always) mutating func commit() {
    unsafe memory.keys[count] = UnsafePointer(
      (key.start + keyEnd).assumingMemoryBound(to: UInt8.self))
    unsafe memory.lengths[count] = UInt32(truncatingIfNeeded: key.used - keyEnd)
    unsafe memory.valueLengths[count] = UInt32(truncatingIfNeeded: value.used - valueEnd)
    (keyEnd, valueEnd, count) = (key.used, value.used, count + 1)
    if count == PairMemory.capacity || keyEnd + valueEnd >= PairMemory.batchBytes { flush() }
  }

  mutating func add(_ key: RawSpan, _ value: RawSpan) {
    self.key.append(key)
    self.value.append(value)
    commit()
  }

  /// Drops the bytes of an unfinished pair.
  @inlinable mutating func rollBack() {
    key.used = keyEnd
    value.used = valueEnd
  }

  /// Drops the batch.
  @usableFromInline mutating func discard() {
    count = 0
    flush()
  }

  /// Drains the batch. Returns true if a key or value was too large.
  @usableFromInline @discardableResult mutating func flush() -> Bool {
    if count > 0 { drain(count) }
    (keyEnd, valueEnd, count) = (0, 0, 0)
    rollBack()
    return key.overflowed || value.overflowed
  }
}
