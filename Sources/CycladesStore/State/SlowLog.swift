internal import CycladesStateMachine
internal import CycladesTransport
internal import DequeModule

/// Redis' slow log for one reactor: the recent commands that blocked its event loop for long.
///
/// It covers the commands that this reactor's shards executed, whichever node received them. GET
/// and plain SET are never timed, and commands with the `fast` flag only if the threshold is 0:
/// they are not worth two clock reads. Not replicated, and not thread-safe.
///
/// A request across shards may run a command several times: a read that fails its validation, a
/// transaction after a conflict, a write on trial and at its commit. Those runs share one entry for
/// each shard, which has the longest duration.
package final class SlowLog {
  /// The settings of the log.
  package struct Limits: Sendable {
    /// The threshold for a slow command; a negative one disables the log.
    package var microseconds = 10_000
    /// The most entries to keep.
    package var count = 128
  }

  /// A slow command.
  package struct Entry: Sendable {
    /// The entry's unique number.
    package var id: Int
    /// When it ran, in milliseconds of log time, which follows the leader's clock.
    package var time: Int64
    /// How long it took.
    package var microseconds: Int
    /// The command's name and arguments, truncated.
    package var words: [[UInt8]]
    /// Empty for a command that a shard has timed.
    package var client = (address: "", name: "")
    fileprivate var origin: Origin?
  }

  /// Identifies a command of a request across shards, in all its attempts.
  fileprivate struct Origin: Hashable {
    var request: TransactionID
    var shard: UInt32
    var words: [[UInt8]]
    /// Distinguishes equal commands of one request.
    var occurrence: Int
  }

  private static let wordsMax = 32
  private static let wordBytesMax = 128

  /// The current settings.
  package var limits = Limits() {
    didSet { trim(to: limits.count) }
  }
  /// Oldest first.
  package var entries: [Entry] { Array(queue) }
  private var queue: Deque<Entry> = []
  private var nextID: Int
  private let step: Int
  private var idsByOrigin: [Origin: Int] = [:]
  /// The transaction step that is running, and how often it has logged each command.
  private var running: (request: TransactionID, shard: UInt32)?
  private var occurrences: [[[UInt8]]: Int] = [:]

  /// Makes an empty log whose IDs are `first`, `first + step`, ..., so that those of several
  /// reactors differ.
  package init(first: Int = 0, step: Int = 1) {
    nextID = first
    self.step = step
  }

  /// Removes all entries.
  package func removeAll() { trim(to: 0) }

  /// Attributes commands to a request across shards, until ``endStep()``.
  func beginStep(of request: TransactionID?, in shard: UInt32) {
    running = request.map { ($0, shard) }
  }

  func endStep() {
    running = nil
    if !occurrences.isEmpty { occurrences = [:] }
  }

  /// The start time of a command; `nil` if it is not to be timed.
  func begin(_ command: Command) -> Instant? {
    let least = command.flags.contains(.fast) ? 0 : Int.max
    return (0...least).contains(limits.microseconds) ? .current() : nil
  }

  /// Records a command that began at `start`, if it was slow.
  ///
  /// - Parameter script: the source of an EVAL that was logged by its digest.
  func note(_ call: borrowing Invocation, since start: Instant, script: @autoclosure () -> [UInt8]?)
  {
    let microseconds = Int((Instant.current().nanoseconds - start.nanoseconds) / 1000)
    guard microseconds >= limits.microseconds else { return }
    var words = Self.words(Array(call.command.name.utf8), call.arguments)
    if let source = script(), words.count > 1, words[1].isEmpty {
      words[1] = source.rawSpan.shortened(to: Self.wordBytesMax)
    }
    let origin = nextOrigin(of: words)
    if let origin, let id = idsByOrigin[origin] {
      let index = (id - queue[0].id) / step
      queue[index].microseconds = max(queue[index].microseconds, microseconds)
      return
    }
    append(
      Entry(id: nextID, time: call.time, microseconds: microseconds, words: words, origin: origin))
  }

  private func nextOrigin(of words: [[UInt8]]) -> Origin? {
    guard let (request, shard) = running else { return nil }
    let occurrence = occurrences[words] ?? 0
    occurrences[words] = occurrence + 1
    return Origin(request: request, shard: shard, words: words, occurrence: occurrence)
  }

  /// Records a client's request that is not timed, as taking no time.
  package func note(
    untimed request: borrowing Arguments, at time: Int64, client: (address: String, name: String)
  ) {
    let words = Self.words(request[0].array, request.dropFirst(1))
    append(Entry(id: nextID, time: time, microseconds: 0, words: words, client: client))
  }

  private func append(_ entry: Entry) {
    guard limits.count > 0 else { return }
    trim(to: limits.count - 1)
    queue.append(entry)
    if let origin = entry.origin { idsByOrigin[origin] = entry.id }
    nextID += step
  }

  private func trim(to count: Int) {
    while queue.count > count {
      if let origin = queue.removeFirst().origin { idsByOrigin[origin] = nil }
    }
  }

  private static func words(_ name: [UInt8], _ arguments: borrowing Arguments) -> [[UInt8]] {
    let isLong = arguments.count >= wordsMax
    let shown = isLong ? wordsMax - 2 : arguments.count
    var words = [name]
    for index in 0..<shown {
      words.append(KeyName.own(arguments.shortened(index, to: wordBytesMax)))
    }
    if isLong { words.append(Array("... (\(arguments.count - shown) more arguments)".utf8)) }
    return words
  }
}
