import CycladesStore
import CycladesTransport

/// How often each command came to a node and was answered with an error, and how long the shards took for it.
///
/// The time is that from the turn in which a command came to the one in which its reply left, so it costs no
/// look at the clock. What the server answers by itself takes part of one turn, and counts as no time.
///
/// A percentile is at most a quarter too high.
/// Each command has a row, in the order of their codes:
///
/// ```
/// [ what came and was not timed | microseconds in all | errors | rejections | timed calls by bucket ... ]
/// ```
struct CommandTimes: Sendable {
  private static let scale = HistogramScale(precisionBits: 2)
  private static let errors = 2
  private static let rejections = 3
  private static let buckets = 4
  /// Enough for two minutes, which stand for all that took longer.
  private static let bucketCount = 104
  private static let rowLength = buckets + bucketCount

  private var rows: [UInt64]

  init() {
    let codeMax = Command.all.reduce(0) { max($0, $1.code) }
    rows = Array(repeating: 0, count: (Int(codeMax) + 1) * Self.rowLength)
  }

  /// A command came that is not timed: it was rejected, no shard was asked, or it may wait for what other
  /// clients do.
  mutating func began(_ code: UInt16) { rows[Int(code) * Self.rowLength] += 1 }

  /// A command was answered with an error.
  mutating func erred(_ code: UInt16) { rows[Int(code) * Self.rowLength + Self.errors] += 1 }

  /// A command that came will not be started, which its error says.
  mutating func rejected(_ code: UInt16) { rows[Int(code) * Self.rowLength + Self.rejections] += 1 }

  /// A shard has answered a command, the last one if there were several.
  mutating func completed(_ code: UInt16, startedAt: UInt64, at now: Instant) {
    let row = Int(code) * Self.rowLength
    let microseconds = (now.nanoseconds - startedAt) / 1000
    if microseconds > 0 { rows[row + 1] += microseconds }
    let bucket = min(Self.scale.bucket(of: microseconds), Self.bucketCount - 1)
    rows[row + Self.buckets + bucket] += 1
  }

  /// What is known of one command.
  struct Row {
    let command: Command
    /// How often it was started.
    let calls: UInt64
    /// How often it was refused instead.
    let rejections: UInt64
    /// How many of the calls were answered with an error.
    let failures: UInt64
    /// What the timed ones took in all.
    let microseconds: UInt64
    /// How many calls were timed.
    let replyCount: UInt64
    private let replies: ArraySlice<UInt64>

    fileprivate init(_ command: Command, _ cells: ArraySlice<UInt64>) {
      self.command = command
      replies = cells.dropFirst(buckets)
      replyCount = replies.reduce(0, +)
      rejections = cells[cells.startIndex + CommandTimes.rejections]
      // Whoever is rejected has come and was told so; but a slip in that must not end the server.
      let errors = cells[cells.startIndex + CommandTimes.errors]
      failures = max(errors, rejections) - rejections
      calls = max(cells[cells.startIndex] + replyCount, rejections) - rejections
      microseconds = cells[cells.startIndex + 1]
    }

    /// A time that so many of a thousand replies did not exceed, in whole microseconds.
    func perMille(_ share: UInt64) -> UInt64 {
      let due = (replyCount * share + 999) / 1000
      var count: UInt64 = 0
      for (bucket, replies) in replies.enumerated() {
        count += replies
        if count >= due { return scale.upperBound(of: bucket) }
      }
      return scale.upperBound(of: bucketCount - 1)
    }

    /// How many replies took less than 1, 2, 4... us, as far as there are more each time.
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

  /// The commands that have come, by name.
  var called: [Row] {
    Command.all.sorted { $0.name < $1.name }.map { command in
      let start = Int(command.code) * Self.rowLength
      return Row(command, rows[start..<start + Self.rowLength])
    }.filter { $0.calls + $0.rejections > 0 }
  }

  /// Adds what another reactor has seen.
  mutating func add(_ other: CommandTimes) {
    for cell in rows.indices { rows[cell] += other.rows[cell] }
  }
}
