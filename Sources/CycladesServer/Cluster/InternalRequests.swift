import CycladesReplication

/// Requests that a reactor submits on its own behalf. Their context has connection 0.
struct InternalRequests {
  typealias Completion = (Outcome, [UInt8]) -> Void

  private var completions: [UInt64: Completion] = [:]
  /// What gets the final reply to a request whose outcome is unknown.
  private var lateCompletions: [UInt64: ([UInt8]) -> Void] = [:]
  private var lastNumber: UInt64 = 0

  /// The context under which to submit a request whose outcome goes to `completion`.
  mutating func register(late: (([UInt8]) -> Void)? = nil, _ completion: @escaping Completion)
    -> RequestContext
  {
    lastNumber += 1
    completions[lastNumber] = completion
    if let late { lateCompletions[lastNumber] = late }
    return RequestContext(a: 0, b: lastNumber)
  }

  /// Removes and returns the completion of a request; `nil` for one whose outcome is ignored.
  mutating func remove(_ context: RequestContext, _ outcome: Outcome) -> Completion? {
    if outcome != .unknown { lateCompletions[context.b] = nil }
    return completions.removeValue(forKey: context.b)
  }

  mutating func removeLate(_ context: RequestContext) -> (([UInt8]) -> Void)? {
    lateCompletions.removeValue(forKey: context.b)
  }
}

extension RequestContext {
  /// The context of a request whose outcome is ignored.
  static let ignored = RequestContext(a: 0, b: 0)

  /// Whether the request has no client.
  var isInternal: Bool { a == 0 }
}
