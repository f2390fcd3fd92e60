/// A value could not be encoded or decoded.
public struct StateCodingError: Error, CustomStringConvertible {
  /// The path of the field, such as `transfer.amount` or `accounts[2].owner`; empty for the value
  /// as a whole.
  public let field: String
  /// What is wrong with the field.
  public let reason: String
  /// The bytes do not follow the format, so no release of the app can decode them.
  let isMalformed: Bool

  init(field: String = "", _ reason: String, isMalformed: Bool = false) {
    self.field = field
    self.reason = reason
    self.isMalformed = isMalformed
  }

  /// Wraps the error of a user's codec.
  init(_ error: any Error) { self = error as? Self ?? Self("\(error)") }

  /// The field and the reason.
  public var description: String { field.isEmpty ? reason : "field \"\(field)\": \(reason)" }
}

/// The command was executed (*done*), but what it returned or threw could not be delivered.
///
/// Do not propose the command again.
public struct UndecodableReplyError: Error, CustomStringConvertible {
  /// Why the reply could not be encoded or decoded.
  public let cause: StateCodingError

  /// One line with the outcome and the cause.
  public var description: String {
    "the command was executed (done), but its reply cannot be decoded: \(cause). "
      + "Check the Codable conformances of Output and Failure, and do not retry"
  }
}
