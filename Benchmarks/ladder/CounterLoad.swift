/// The load of every layer with an async API: each task makes one call after another.
struct CounterLoad {
  var executor: (any TaskExecutor)?
  /// Adds 1 to a counter, and returns its new value.
  let increment: @Sendable (_ key: Int) async throws -> Int
  let value: @Sendable (_ key: Int) async throws -> Int

  func perform(_ request: Request) async throws -> Tally {
    switch request.action {
    case .fill:
      try await Tally.ofKeys(request.keys, tasks: request.callers) { key, tally in
        tally.record(reply: try await increment(key), key: key)
      }
    case .write: try await write(request, on: nil)
    case .writeOnReactor where executor != nil: try await write(request, on: executor)
    case .read: try await read(request)
    case .audit:
      try await Tally.ofKeys(request.keys, tasks: request.callers) { key, tally in
        if Tally.isSampled(key) { tally.record(finalValue: try await value(key)) }
      }
    default: throw request.unsupported
    }
  }

  private func write(_ request: Request, on executor: (any TaskExecutor)?) async throws -> Tally {
    try await Tally.ofTasks(request.callers, on: executor) { _, tally in
      var random = FastRandom()
      while tally.operations == 0 || !request.isExpired {
        let key = random.key(in: request.keys)
        tally.record(reply: try await increment(key), key: key)
      }
    }
  }

  /// All counters are filled and none changes, so a caller that ends with its first key must read
  /// the same value again.
  private func read(_ request: Request) async throws -> Tally {
    try await Tally.ofTasks(request.callers) { _, tally in
      var random = FastRandom()
      let firstKey = random.key(in: request.keys)
      let firstValue = try await value(firstKey)
      tally.operations = 1
      var isLast = false
      while !isLast {
        isLast = request.isExpired
        let key = isLast ? firstKey : random.key(in: request.keys)
        let found = try await value(key)
        guard found > 0, key != firstKey || found == firstValue else {
          throw Failure("a read of counter \(key) returned the wrong value \(found)")
        }
        tally.operations += 1
      }
    }
  }
}

extension Int {
  /// The update of all rungs. As one call, it looks up a dictionary's key only once.
  mutating func increase(by amount: Int) -> Int {
    self += amount
    return self
  }
}
