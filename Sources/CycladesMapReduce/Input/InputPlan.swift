/// The input of one map task: pieces of files in order.
struct InputSplit: Hashable, Sendable {
  var segments: [InputSegment]
  var byteCount: Int { segments.reduce(0) { $0 + $1.byteCount } }
}

/// The input of a job, cut into splits.
///
/// The splits depend only on the files and the split size, never on the number of workers, because
/// they determine the order in which values are combined.
struct InputPlan: Sendable {
  private(set) var splits: [InputSplit] = []
  private(set) var fileCount = 0
  private(set) var byteCount = 0

  private let splitBytes: Int
  private let format: RecordFormat
  private var open = InputSplit(segments: [])
  private var openBytes = 0

  /// The default number of output parts, which also depends only on the input.
  func partitions(density: Int = 1) -> Int { min(max(4, (byteCount * density) >> 26), 1024) }

  /// The key of a split's results, in a job that keeps the order of its input.
  static func key(ofSplit index: Int) -> [UInt8] {
    [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: index >> $0) }
  }

  /// The boundaries that give each of so many parts the same number of splits.
  func splitBoundaries(partitions: Int) -> [[UInt8]] {
    (1..<partitions).map { Self.key(ofSplit: ($0 * splits.count + partitions - 1) / partitions) }
  }

  /// Plans files that were found by `InputFiles`. Files of up to `wholeBytes` are not cut, nor are those of
  /// `wholeSources`.
  init(
    _ files: [InputFile], format: RecordFormat, splitBytes: Int, wholeBytes: Int = -1,
    wholeSources: [Range<Int>] = []
  ) {
    self.splitBytes = splitBytes
    self.format = format
    for file in files {
      let isWhole = wholeSources.contains { $0.contains(file.source) }
      add(file, mayCut: file.byteCount > wholeBytes && !isWhole)
    }
    closeSplit()
  }

  private mutating func add(_ file: InputFile, mayCut: Bool) {
    fileCount += 1
    byteCount += file.byteCount
    guard mayCut, InputCoding(path: file.path) == .plain, let unit = format.cutUnit else {
      return addWhole(file)
    }
    var offset = 0
    while offset < file.byteCount {
      var length = min(file.byteCount - offset, splitBytes - openBytes)
      // Cut at a record boundary. A partial record at the end of the file is reported by the
      // reader.
      if offset + length < file.byteCount { length = max(unit, length / unit * unit) }
      length = min(length, file.byteCount - offset)
      open.segments.append(file.segment.range(offset..<offset + length))
      offset += length
      openBytes += length
      if openBytes + unit > splitBytes { closeSplit() }
    }
  }

  /// Adds a file that cannot be split. It shares a split with others only if it is small.
  private mutating func addWhole(_ file: InputFile) {
    if openBytes + file.byteCount > splitBytes { closeSplit() }
    open.segments.append(file.segment)
    openBytes += file.byteCount
    if openBytes >= splitBytes { closeSplit() }
  }

  private mutating func closeSplit() {
    if !open.segments.isEmpty { splits.append(open) }
    open = InputSplit(segments: [])
    openBytes = 0
  }
}
