/// The command was executed (*done*), but what it returned or threw could not be delivered.
///
/// Do not propose the command again.
public struct UndecodableReplyError: Error, CustomStringConvertible {
  /// Why the reply could not be encoded or decoded.
  public let cause: StateCodingError

  @usableFromInline init(cause: StateCodingError) { self.cause = cause }

  /// One line with the outcome and the cause.
  public var description: String {
    "the command was executed (done), but its reply cannot be decoded: \(cause). "
      + "Check the Codable conformances of Output and Failure, and do not retry"
  }
}
