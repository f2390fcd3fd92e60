internal import CycladesTransport
internal import DequeModule

/// Redis' slow log for one reactor: the recent commands that blocked its event loop for long.
///
/// It covers the commands that this reactor's shards executed, whichever node received them. GET
/// and plain SET are never timed, and commands with the `fast` flag only if the threshold is 0:
/// they are not worth two clock reads. Not replicated, and not thread-safe.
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
  }

  private static let wordsMax = 32
  private static let wordBytesMax = 128

  /// The current settings.
  package var limits = Limits() {
    didSet { queue.removeFirst(max(queue.count - limits.count, 0)) }
  }
  /// Oldest first.
  package var entries: [Entry] { Array(queue) }
  private var queue: Deque<Entry> = []
  private var nextID: Int
  private let step: Int

  /// Makes an empty log whose IDs are `first`, `first + step`, ..., so that those of several
  /// reactors differ.
  package init(first: Int = 0, step: Int = 1) {
    nextID = first
    self.step = step
  }

  /// Removes all entries.
  package func removeAll() { queue = [] }

  /// The start time of a command; `nil` if it is not to be timed.
  func begin(_ command: Command) -> Instant? {
    let least = command.flags.contains(.fast) ? 0 : Int.max
    return (0...least).contains(limits.microseconds) ? .current() : nil
  }

  /// Records a command that began at `start`, if it was slow.
  func note(_ call: borrowing Invocation, since start: Instant) {
    let microseconds = Int((Instant.current() - start) / .microseconds(1))
    guard microseconds >= limits.microseconds, limits.count > 0 else { return }
    if queue.count == limits.count { queue.removeFirst() }
    queue.append(
      Entry(id: nextID, time: call.time, microseconds: microseconds, words: Self.words(of: call)))
    nextID += step
  }

  private static func words(of call: borrowing Invocation) -> [[UInt8]] {
    let isLong = call.count >= wordsMax
    let shown = isLong ? wordsMax - 2 : call.count
    var words = [Array(call.command.name.utf8)]
    for index in 0..<shown {
      words.append(KeyName.own(call.arguments.shortened(index, to: wordBytesMax)))
    }
    if isLong { words.append(Array("... (\(call.count - shown) more arguments)".utf8)) }
    return words
  }
}
