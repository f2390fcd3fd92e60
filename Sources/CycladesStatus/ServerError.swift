/// An error in configuring, starting, running or querying a server.
public struct ServerError: Error, CustomStringConvertible {
  /// The kinds of failure.
  public struct Code: Hashable, Sendable {
    private enum Value {
      case badConfiguration, badStatus, refused, startFailed, serving, unreachable
    }
    private var value: Value

    /// A setting is missing, out of range, or contradicts another one.
    public static let badConfiguration = Code(value: .badConfiguration)
    /// A reply to `CYCLADES STATUS` could not be decoded.
    public static let badStatus = Code(value: .badStatus)
    /// A node answered with an error.
    public static let refused = Code(value: .refused)
    /// The listeners, the data folder or the reactor could not be opened.
    public static let startFailed = Code(value: .startFailed)
    /// A node did not answer.
    public static let unreachable = Code(value: .unreachable)
    /// A reactor failed while the server was running.
    public static let serving = Code(value: .serving)
  }

  /// The kind of failure.
  public var code: Code
  /// What failed, on which input, and what to do: one line.
  public var message: String
  /// The underlying error, if any.
  public var cause: (any Error)?

  package init(_ code: Code, _ message: String, _ cause: (any Error)? = nil) {
    self.code = code
    self.message = message
    self.cause = cause
  }

  /// The message, and the cause's after a colon.
  public var description: String {
    cause.map { "\(message): \($0)" } ?? message
  }
}
