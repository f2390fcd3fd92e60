/// Chooses the format of a dialler's hellos.
///
/// A listener answers in the format of the hello, except that release 0.5.0 takes a tagged one for a
/// probe. So every attempt begins with a tagged hello, and a legacy answer makes it redial with a
/// legacy one. Nothing outlives the connection, because the peer may be upgraded or rolled back.
struct HelloNegotiation {
  private enum Step {
    case first
    /// The peer has answered in the legacy format.
    case fallback
    /// The peer has hung up. A node of release 0.5.0 does that while it looks for its cluster, and
    /// must be able to read that the cluster exists.
    case repetition
  }

  private let newestFormat: HelloFormat
  private var step = Step.first
  private var answer: HelloFormat?

  init(newestFormat: HelloFormat) { self.newestFormat = newestFormat }

  /// The format on the current connection.
  var format: HelloFormat { step == .first ? newestFormat : .legacy }

  /// Records the format of the peer's hello; false if the dialler must ignore it and close.
  mutating func accept(answer: HelloFormat) -> Bool {
    self.answer = answer
    // The answer to a repetition does not show that the peer lacks the tagged format.
    return answer == format && step != .repetition
  }

  /// Records the end of the connection; true if the dialler must redial the same address at once.
  ///
  /// - Parameter hasPeerHungUp: Whether the peer closed the connection after it had opened.
  mutating func noteClose(hasPeerHungUp: Bool) -> Bool {
    switch (format, answer.take()) {
    case (.tagged, .legacy): step = .fallback
    case (.tagged, nil) where hasPeerHungUp: step = .repetition
    default: step = .first
    }
    return step != .first
  }
}
