import CycladesSupport
import CycladesStore
import CycladesTransport

/// Per-command statistics: calls, errors and a latency histogram.
///
/// Latency runs from the iteration in which a command arrived to the one in which it completed, so
/// it needs no extra clock read. Commands that the server answers itself count as zero. A
/// percentile is at most 25% too high.
///
/// Each command has a row, in the order of their codes:
///
/// ```
/// [ untimed calls | total microseconds | errors | rejections | timed calls by bucket ... ]
/// ```
struct CommandTimes: Sendable {
  private static let scale = HistogramScale(precisionBits: 2)
  private static let errors = 2
  private static let rejections = 3
  private static let buckets = 4
  /// Enough for two minutes; the last bucket also counts anything slower.
  private static let bucketCount = 104
  private static let rowLength = buckets + bucketCount

  private var rows: [UInt64]

  init() {
    let codeMax = Command.all.reduce(0) { max($0, $1.code) }
    rows = Array(repeating: 0, count: (Int(codeMax) + 1) * Self.rowLength)
  }

  /// Counts an untimed call: one that was rejected, needs no shard, or may block.
  mutating func began(_ code: UInt16) { rows[Int(code) * Self.rowLength] += 1 }

  /// Counts an error reply.
  mutating func failed(_ code: UInt16) { rows[Int(code) * Self.rowLength + Self.errors] += 1 }

  /// Counts a command that was rejected before it started.
  mutating func rejected(_ code: UInt16) { rows[Int(code) * Self.rowLength + Self.rejections] += 1 }

  /// Records the latency of a command whose last shard has replied.
  mutating func completed(_ code: UInt16, startedAt: UInt64, at now: Instant) {
    let row = Int(code) * Self.rowLength
    let microseconds = (now.nanoseconds - startedAt) / 1000
    if microseconds > 0 { rows[row + 1] += microseconds }
    let bucket = min(Self.scale.bucket(of: microseconds), Self.bucketCount - 1)
    rows[row + Self.buckets + bucket] += 1
  }

  /// The statistics of one command.
  struct Row {
    let command: Command
    /// How often it was started.
    let calls: UInt64
    /// How often it was rejected instead.
    let rejections: UInt64
    /// How many of the calls were answered with an error.
    let failures: UInt64
    /// The total latency of the timed calls.
    let microseconds: UInt64
    /// How many calls were timed.
    let replyCount: UInt64
    private let replies: ArraySlice<UInt64>

    fileprivate init(_ command: Command, _ cells: ArraySlice<UInt64>) {
      self.command = command
      replies = cells.dropFirst(buckets)
      replyCount = replies.reduce(0, +)
      rejections = cells[cells.startIndex + CommandTimes.rejections]
      // Every rejection also counts as a call and an error; clamp so that a miscount cannot trap.
      let errors = cells[cells.startIndex + CommandTimes.errors]
      failures = max(errors, rejections) - rejections
      calls = max(cells[cells.startIndex] + replyCount, rejections) - rejections
      microseconds = cells[cells.startIndex + 1]
    }

    /// The latency at a quantile given in thousandths, in whole microseconds.
    func perMille(_ share: UInt64) -> UInt64 {
      let due = (replyCount * share + 999) / 1000
      var count: UInt64 = 0
      for (bucket, replies) in replies.enumerated() {
        count += replies
        if count >= due { return scale.upperBound(of: bucket) }
      }
      return scale.upperBound(of: bucketCount - 1)
    }

    var durations: DurationHistogram {
      var durations = DurationHistogram()
      for (bucket, count) in replies.enumerated() where count > 0 {
        durations.record(microseconds: scale.upperBound(of: bucket), times: count)
      }
      durations.totalMicroseconds = microseconds
      return durations
    }

    /// The cumulative counts of replies below 1, 2, 4... microseconds, omitting steps that add
    /// none.
    var histogram: [(microseconds: UInt64, count: UInt64)] {
      var steps: [(microseconds: UInt64, count: UInt64)] = []
      var count: UInt64 = 0
      for (bucket, replies) in replies.enumerated() {
        count += replies
        let end = scale.upperBound(of: bucket) + 1
        if end & (end - 1) == 0, count > steps.last?.count ?? 0 { steps.append((end, count)) }
      }
      return steps
    }
  }

  /// The commands that were called, sorted by name.
  var called: [Row] {
    Command.all.map { command in
      let start = Int(command.code) * Self.rowLength
      return Row(command, rows[start..<start + Self.rowLength])
    }.filter { $0.calls + $0.rejections > 0 }.sorted { $0.command.name < $1.command.name }
  }

  /// Adds the counts of another reactor.
  mutating func add(_ other: CommandTimes) {
    for cell in rows.indices { rows[cell] += other.rows[cell] }
  }
}
