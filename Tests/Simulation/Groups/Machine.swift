import CycladesTesting
import CycladesPaxos

/// The replicated state machine of the simulation: a few registers that start at zero, and a
/// session per client that deduplicates retries.
struct Machine: Equatable {
  private(set) var values: [Int]
  /// For each client, its newest operation, counted from 1, and that operation's result.
  private var sessions: [(operation: Int, found: Int)]

  init(keys: Int, clients: Int) {
    values = Array(repeating: 0, count: keys)
    sessions = Array(repeating: (0, 0), count: clients)
  }

  /// Restores a state from its `words`; nil if they are from a machine of another size.
  init?(keys: Int, clients: Int, words: [Int]) {
    guard words.count == keys + 2 * clients else { return nil }
    values = Array(words.prefix(keys))
    sessions = stride(from: keys, to: words.count, by: 2).map { (words[$0], words[$0 + 1]) }
  }

  /// The whole state.
  var words: [Int] { values + sessions.flatMap { [$0.operation, $0.found] } }

  /// Applies a command, unless it is a duplicate, and returns the value that it found.
  ///
  /// Returns nil, without applying the command, if the client has moved on to a later operation.
  mutating func apply(_ command: Command) -> Int? {
    guard let attempt = command.attempt else { return 0 }
    let operation = attempt.operation + 1
    let session = sessions[attempt.client]
    guard operation > session.operation else {
      return operation == session.operation ? session.found : nil
    }
    let found = values[command.key]
    switch command.action {
    case .read: break
    case .write(let new): values[command.key] = new
    case .compareAndSet(let expected, let new): if found == expected { values[command.key] = new }
    }
    sessions[attempt.client] = (operation, found)
    return found
  }

  /// Flips a bit, as faulty memory might. Each node flips a different one.
  mutating func corrupt(on node: Int) { values[values.count - 1] ^= 1 << (20 + node) }

  static func == (a: Machine, b: Machine) -> Bool { a.words == b.words }
}

/// One attempt of a client to run an operation.
struct Attempt {
  var operation: Int
  var client: Int
  /// Numbers all attempts of a simulation; doubles as the id of a read.
  var number: UInt64
}

/// A node's reply to an attempt.
enum Answer {
  case done(found: Int)
  /// Certainly not done, and never will be.
  case notDone(leader: NodeID?)
  case unknown
}

/// A value of the simulated log: an operation of a client, or a no-op.
final class Command: Payload {
  let attempt: Attempt?
  let key: Int
  let action: Action

  init(_ attempt: Attempt, key: Int, action: Action) {
    self.attempt = attempt
    self.key = key
    self.action = action
    super.init(byteCount: 1, checksum: Checksum(low: attempt.number, high: 1), isNoop: false)
  }

  init(_ membership: Membership, number: UInt64) {
    attempt = nil
    key = 0
    action = .read
    super.init(
      byteCount: 1, checksum: Checksum(low: number, high: 2), isNoop: false,
      membership: membership)
  }

  init(noop number: UInt64) {
    attempt = nil
    key = 0
    action = .read
    super.init(byteCount: 0, checksum: Checksum(low: number, high: 0), isNoop: true)
  }
}
