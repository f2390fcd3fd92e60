/// A value could not be encoded or decoded.
public struct StateCodingError: Error, CustomStringConvertible {
  /// The path of the field, such as `transfer.amount` or `accounts[2].owner`; empty for the value
  /// as a whole.
  public let field: String
  /// What is wrong with the field.
  public let reason: String
  /// The bytes do not follow the format, so no release of the app can decode them.
  let isMalformed: Bool

  package init(field: String = "", _ reason: String, isMalformed: Bool = false) {
    self.field = field
    self.reason = reason
    self.isMalformed = isMalformed
  }

  /// Wraps the error of a user's codec.
  @usableFromInline package init(_ error: any Error) { self = error as? Self ?? Self("\(error)") }

  /// The field and the reason.
  public var description: String { field.isEmpty ? reason : "field \"\(field)\": \(reason)" }
}
