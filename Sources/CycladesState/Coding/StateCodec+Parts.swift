import CycladesStateMachine

// Encoding with bounded time or memory, for values that may be large.

extension StateCodec {
  /// Lends the bytes of a value, or returns `nil` soon after they exceed `limit`.
  package func withBytes<Result>(of value: Value, atMost limit: Int, _ body: (RawSpan) -> Result)
    throws(StateCodingError) -> Result?
  {
    do {
      return try FastEncoder.lend { encoder in
        encoder.threshold = limit
        try write(value, &encoder)
        return encoder.count > limit ? nil : encoder.withBytes(body)
      }
    } catch is FastEncoder.LimitExceeded {
      return nil
    } catch {
      throw StateCodingError(error)
    }
  }

  /// Passes the bytes of a value to `sink`, a few at a time.
  ///
  /// - Parameter isMeasuring: Whether only their number matters, and not their order.
  /// - Returns: Whether the value has `Doubts`.
  @discardableResult
  func stream(_ value: Value, isMeasuring: Bool = false, to sink: (RawSpan) throws -> Void) throws
    -> Bool
  {
    try withoutActuallyEscaping(sink) { sink in
      try FastEncoder.lend { encoder in
        (encoder.sink, encoder.threshold, encoder.isMeasuring) = (sink, 64 << 10, isMeasuring)
        defer { encoder.sink = nil }
        try write(value, &encoder)
        if isIncremental { try encoder.drain() }
        return encoder.doubts.hasAny
      }
    }
  }

  /// Like `stream`, but first passes the total size to `begin`, which takes a second pass.
  func stream(_ value: Value, begin: (Int) throws -> Void, to sink: (RawSpan) throws -> Void) throws
    -> Bool
  {
    guard isIncremental else {
      return try stream(value) { whole in
        try begin(whole.byteCount)
        try sink(whole)
      }
    }
    var missing = 0
    let hasDoubts = try stream(value, isMeasuring: true) { missing += $0.byteCount }
    try begin(missing)
    try stream(value) { bytes in
      missing -= bytes.byteCount
      try sink(bytes)
    }
    guard missing == 0 else {
      throw StateCodingError("it changed while it was encoded; a state must have value semantics")
    }
    return hasDoubts
  }
}
