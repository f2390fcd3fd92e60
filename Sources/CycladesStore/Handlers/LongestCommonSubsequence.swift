internal import CycladesStateMachine

/// The longest common subsequence of two values, for LCS.
///
/// Neighbouring cells of the usual table of lengths differ by at most one, so one bit per cell
/// suffices, and a word of them is computed at once: the algorithm of Crochemore and others, *A
/// fast and practical bit-vector algorithm for the longest common subsequence problem*, 2001. Redis
/// stores the lengths themselves, in 32 times the memory.
private struct LongestCommonSubsequence {
  /// A contiguous match.
  struct Run {
    let first: Int
    let second: Int
    let count: Int
  }

  /// A row for each byte of the shorter value, with a bit for each of the longer one; see
  /// ``gains(_:_:)``.
  private let bits: [UInt64]
  private let rowSize: Int
  private let isFirstLonger: Bool

  init(_ first: RawSpan, _ second: RawSpan) {
    isFirstLonger = first.byteCount > second.byteCount
    let (short, long) = isFirstLonger ? (second, first) : (first, second)
    rowSize = (long.byteCount + 63) / 64
    // For each distinct byte of the shorter value, a mask of its positions in the longer one.
    var places = [Int](repeating: -1, count: 256)
    var kinds = 0
    for index in 0..<short.byteCount where places[Int(short.byte(index))] < 0 {
      places[Int(short.byte(index))] = kinds * rowSize
      kinds += 1
    }
    var masks = [UInt64](repeating: 0, count: kinds * rowSize)
    for index in 0..<long.byteCount {
      let place = places[Int(long.byte(index))]
      if place >= 0 { masks[place + index / 64] |= 1 << (index % 64) }
    }
    // A zero bit marks where one more byte of the longer value extends the subsequence.
    var row = [UInt64](repeating: .max, count: rowSize)
    var bits = [UInt64](repeating: 0, count: short.byteCount * rowSize)
    for index in 0..<short.byteCount {
      let mask = places[Int(short.byte(index))]
      var (carry, borrow) = (false, false)
      for word in 0..<rowSize {
        let old = row[word]
        let met = old & masks[mask + word]
        let new = old.adding(met, &carry) | (old ^ met)
        row[word] = new
        // One more byte of the shorter value extends it between a zero's new position and its old
        // one.
        bits[index * rowSize + word] = isFirstLonger ? new.subtracting(old, &borrow) : ~new
      }
    }
    self.bits = bits
  }

  /// Whether the first *i* + 1 bytes of the first value have more in common with *j* + 1 bytes of
  /// the second than with *j*.
  private func gains(_ i: Int, _ j: Int) -> Bool {
    let (row, column) = isFirstLonger ? (j, i) : (i, j)
    return bits[row * rowSize + column / 64] >> (column % 64) & 1 == 1
  }

  /// The runs of the longest subsequence, last first. Of several equally long ones, it picks the
  /// same as Redis.
  func runs(_ first: RawSpan, _ second: RawSpan) -> [Run] {
    var (i, j, count) = (first.byteCount, second.byteCount, 0)
    var runs: [Run] = []
    while i > 0, j > 0 {
      if first.byte(i - 1) == second.byte(j - 1) {
        (i, j, count) = (i - 1, j - 1, count + 1)
        continue
      }
      if count > 0 { runs.append(Run(first: i, second: j, count: count)) }
      count = 0
      if gains(i - 1, j - 1) { i -= 1 } else { j -= 1 }
    }
    if count > 0 { runs.append(Run(first: i, second: j, count: count)) }
    return runs
  }
}

extension UInt64 {
  /// Adds with carry.
  fileprivate func adding(_ other: UInt64, _ carry: inout Bool) -> UInt64 {
    let (part, overflows) = addingReportingOverflow(other)
    let (sum, overflowsToo) = part.addingReportingOverflow(carry ? 1 : 0)
    carry = overflows || overflowsToo
    return sum
  }

  /// Subtracts with borrow.
  fileprivate func subtracting(_ other: UInt64, _ borrow: inout Bool) -> UInt64 {
    let (part, overflows) = subtractingReportingOverflow(other)
    let (difference, overflowsToo) = part.subtractingReportingOverflow(borrow ? 1 : 0)
    borrow = overflows || overflowsToo
    return difference
  }
}

/// The options of LCS.
private struct LCSOptions {
  var onlyCounts = false
  var showsRuns = false
  var withRunCounts = false
  var runCountMin = 0

  init?(_ call: borrowing Invocation, _ reply: inout Reply) {
    var index = 2
    while index < call.count {
      if call.arguments.equals(index, "IDX") {
        showsRuns = true
      } else if call.arguments.equals(index, "LEN") {
        onlyCounts = true
      } else if call.arguments.equals(index, "WITHMATCHLEN") {
        withRunCounts = true
      } else if call.arguments.equals(index, "MINMATCHLEN"), index + 1 < call.count {
        index += 1
        guard let count = call[index].integer else {
          reply.appendNotInteger()
          return nil
        }
        runCountMin = Int(count)
      } else {
        reply.appendSyntaxError()
        return nil
      }
      index += 1
    }
    guard showsRuns && onlyCounts else { return }
    reply.appendError("ERR If you want both the length and indexes, please just use IDX.")
    return nil
  }
}

extension Shard {
  /// LCS.
  mutating func longestCommonSubsequence(_ call: borrowing Invocation, _ reply: inout Reply) {
    let (first, second) = (table.find(call[0]), table.find(call[1]))
    for kind in [first?.kind, second?.kind] where kind != nil && kind != ValueKind.string.rawValue {
      return reply.appendError("ERR The specified keys must contain string values")
    }
    guard let options = LCSOptions(call, &reply) else { return }
    var runs: [LongestCommonSubsequence.Run] = []
    var bytes: [UInt8] = []
    if let first = first?.value, let second = second?.value {
      // The memory that Redis would need. The longest values that pass take about 20 ms here.
      guard 4 * (first.byteCount + 1) * (second.byteCount + 1) <= valueBytesMax else {
        return reply.appendError(
          "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len")
      }
      runs = LongestCommonSubsequence(first, second).runs(first, second)
      for run in runs.reversed() {
        bytes += first.extracting(run.first..<run.first + run.count).array
      }
    }
    if options.onlyCounts { return reply.appendInteger(Int64(bytes.count)) }
    guard options.showsRuns else { return reply.appendBulk(bytes) }
    reply.appendMap(2, call.version)
    reply.appendBulk("matches")
    runs.removeAll { $0.count < options.runCountMin }
    reply.appendArray(runs.count)
    for run in runs {
      reply.appendArray(options.withRunCounts ? 3 : 2)
      for start in [run.first, run.second] {
        reply.appendArray(2)
        reply.appendInteger(Int64(start))
        reply.appendInteger(Int64(start + run.count - 1))
      }
      if options.withRunCounts { reply.appendInteger(Int64(run.count)) }
    }
    reply.appendBulk("len")
    reply.appendInteger(Int64(bytes.count))
  }
}
