package import CycladesTesting

/// The history of the clients' operations and their results.
package struct History {
  package struct Operation {
    var key: Int
    var action: Action
    var call: UInt64
    /// When the reply arrived; nil if there is none.
    var end: UInt64?
    var found: Int?
    /// Whether the operation certainly had no effect, and is left out of the check.
    var isVoid = false
  }

  package private(set) var operations: [Operation] = []
  /// Orders calls and returns, also those of one instant.
  private var stamp: UInt64 = 0
  package private(set) var acknowledged = 0

  package init() {}

  package mutating func begin(_ action: Action, key: Int) -> Int {
    stamp += 1
    operations.append(Operation(key: key, action: action, call: stamp))
    return operations.count - 1
  }

  package mutating func finish(_ operation: Int, found: Int) {
    stamp += 1
    acknowledged += 1
    operations[operation].end = stamp
    operations[operation].found = found
  }

  package mutating func abandon(_ operation: Int) { operations[operation].isVoid = true }

  /// Whether a write was acknowledged for each of `count` keys.
  package func hasWrites(toKeys count: Int) -> Bool {
    Set(operations.filter { $0.end != nil && $0.action.written != nil }.map(\.key)).count == count
  }

  /// Returns a key whose operations are not linearizable, or else one whose check was abandoned;
  /// nil if all pass.
  ///
  /// Operations with an unknown outcome make the search expensive, so those that left no trace are
  /// omitted. All written values are distinct, so a value that no client saw cannot explain any
  /// result.
  package func check(keys: Int) -> (key: Int, verdict: Verdict)? {
    var undecided: Int?
    for key in 0..<keys {
      let found = valuesFound(key)
      var observations: [Observation<Action, Int>] = []
      for operation in operations where operation.key == key && !operation.isVoid {
        if let end = operation.end {
          observations.append(
            Observation(operation.action, operation.found, call: operation.call, end: end))
        } else if let value = operation.action.written, found.contains(value) {
          observations.append(
            Observation(operation.action, nil, call: operation.call, end: .max))
        }
      }
      switch LinearizabilityChecker(RegisterSpecification()).check(observations) {
      case .linearizable: continue
      case .violation: return (key, .violation)
      case .undecided: undecided = key
      }
    }
    return undecided.map { ($0, .undecided) }
  }
}

extension History {
  /// The values that a key provably held: those that a client saw, and those that a compare-and-set
  /// must have found in order to write one of them.
  private func valuesFound(_ key: Int) -> Set<Int> {
    var found: Set<Int> = []
    for operation in operations where operation.key == key {
      if let value = operation.found { found.insert(value) }
    }
    var hasGrown = true
    while hasGrown {
      hasGrown = false
      for operation in operations where operation.key == key {
        if case .compareAndSet(let expected, let new) = operation.action, found.contains(new),
          found.insert(expected).inserted
        {
          hasGrown = true
        }
      }
    }
    return found
  }
}

extension Action {
  /// The value that the action leaves behind if it takes effect.
  var written: Int? {
    switch self {
    case .read: nil
    case .write(let value), .compareAndSet(_, let value): value
    }
  }
}
