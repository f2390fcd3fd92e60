import CycladesPlanted
import CycladesTransport

/// Merges consecutive runs into the parts of one.
struct RunMerge: DetachedSnapshot {
  /// The new run, without its sizes.
  let info: RunInfo
  private let inputs: [Run]
  private let fold: RunFold
  private let result = Lock<Run?>(nil)
  /// For `next`: the parts that are left.
  private var parts: ArraySlice<[UInt8]>?

  init(_ inputs: [Run], fold: @escaping RunFold) {
    var info = inputs.last!.info
    info.first = inputs[0].info.first
    self.info = info
    self.inputs = inputs
    self.fold = fold
  }

  /// Set once all parts were passed on.
  var run: Run? { result.withLock { $0 } }

  func forEachPart(byteCountTarget: Int, _ body: ([UInt8]) throws -> Void) throws {
    let cursor = try RunCursor(inputs, from: [], fold: fold)
    let builder = RunBuilder(info, rowCountMax: cursor.rowCountMax)
    // An older run may have a row that a tombstone hides.
    let dropsTombstones = info.first == 1 || planted("lostTombstone")
    func add(_ key: RawSpan, _ kind: RowKind, _ value: RawSpan) {
      if kind == .tombstone, dropsTombstones { return }
      if case .expiring(let deadline) = kind, deadline <= info.time { return }
      builder.add(key, kind, value)
    }
    while try cursor.next(add) { try builder.emitParts(of: RunFormat.partBytes, to: body) }
    let (finished, index, rest, _) = builder.finish()
    try RunImage(rest).forEachPart(body)
    result.withLock { $0 = Run(finished, index: index) }
  }

  /// For a simulation. After a failure it ends early, without a `run`.
  mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    if parts == nil {
      var all: [[UInt8]] = []
      try? forEachPart(byteCountTarget: byteCountTarget) { all.append($0) }
      parts = all[...]
    }
    guard let next = parts?.popFirst() else { return false }
    part.append(contentsOf: next)
    return true
  }
}

/// Cuts the bytes of a run into the parts of its file.
struct RunImage: SnapshotSource {
  private let bytes: [UInt8]
  private var offset = 0

  init(_ bytes: [UInt8]) { self.bytes = bytes }

  mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    let end = min(bytes.count, offset + RunFormat.partBytes)
    part.append(bytes.rawSpan.extracting(offset..<end))
    return exchange(&offset, with: end) < end
  }

  func forEachPart(_ body: ([UInt8]) throws -> Void) rethrows {
    for start in stride(from: 0, to: bytes.count, by: RunFormat.partBytes) {
      try body(Array(bytes[start..<min(bytes.count, start + RunFormat.partBytes)]))
    }
  }
}
