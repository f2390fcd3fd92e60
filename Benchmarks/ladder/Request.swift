struct Failure: Error, CustomStringConvertible {
  let description: String

  init(_ description: String) { self.description = description }
}

/// A line of the input: `ACTION LOAD FIRST-KEY END-KEY CALLERS DEADLINE`.
struct Request {
  enum Action: String {
    /// Updates each key once.
    case fill
    /// These use random keys until the deadline.
    case write, read, writeOnReactor, writeBatches
    /// Derives from the state what the tallies of all writes must add up to.
    case audit
    /// Counts the log entries that this node has applied.
    case entries
  }

  let action: Action
  /// Selects one of a layer's sets of counters.
  let load: String
  let keys: Range<Int>
  let callers: Int
  /// In nanoseconds of the monotonic clock, which all nodes share.
  let deadline: Int

  init(_ line: String) throws {
    let words = line.split(separator: " ").map(String.init)
    let numbers = words.dropFirst(2).compactMap { Int($0) }
    guard numbers.count == 4, numbers[0] < numbers[1], let action = Action(rawValue: words[0])
    else { throw Failure("'\(line)' is not a request; see Request.swift") }
    self.action = action
    load = words[1]
    keys = numbers[0]..<numbers[1]
    callers = numbers[2]
    deadline = numbers[3]
  }

  var isExpired: Bool { coarseNanoseconds() >= deadline }

  var unsupported: Failure { Failure("this layer has no '\(action)' of '\(load)'") }
}

/// A xorshift generator. The system's would add a system call to each operation.
struct FastRandom: RandomNumberGenerator {
  var state = UInt64.random(in: 1 ... .max)

  mutating func next() -> UInt64 {
    state ^= state << 13
    state ^= state >> 7
    state ^= state << 17
    return state
  }

  mutating func key(in keys: Range<Int>) -> Int { .random(in: keys, using: &self) }
}
