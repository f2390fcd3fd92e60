/// The failure of a command, with what is known about its effect.
public struct StoreClientError: Error, Sendable, Hashable, CustomStringConvertible {
  /// Whether a failed command took effect.
  public enum Outcome: String, Sendable {
    /// The command ran exactly once; only its reply is lost.
    case done
    /// The command did not run and never will.
    case notDone
    /// The command may have run, or may still run. A write is retried until
    /// ``StoreClientConfiguration/timeout`` expires before this is reported. A script that failed
    /// may have run in part.
    case unknown
  }

  /// The kind of error.
  public struct Code: Sendable, Hashable, CustomStringConvertible {
    private enum Kind: String {
      case server, timedOut, cancelled, closed, unsupported, crossSlot, overloaded, replyLost
      case unreachable, badReply, messagesLost, invalidArgument, undecodable, lockBusy, leaseLost
    }
    private let kind: Kind

    /// The server returned an error; see ``StoreClientError/serverError``. The outcome is *not
    /// done*, except for a script, which may have written before it failed.
    public static var server: Code { Code(kind: .server) }
    /// The timeout expired.
    public static var timedOut: Code { Code(kind: .timedOut) }
    /// The calling task was cancelled.
    public static var cancelled: Code { Code(kind: .cancelled) }
    /// The client was closed.
    public static var closed: Code { Code(kind: .closed) }
    /// The command cannot be sent this way, and the message names another; not done.
    public static var unsupported: Code { Code(kind: .unsupported) }
    /// The keys of the command belong to different shards; not done.
    public static var crossSlot: Code { Code(kind: .crossSlot) }
    /// Too many commands are waiting for replies, or too many connections are open; not done.
    public static var overloaded: Code { Code(kind: .overloaded) }
    /// The command ran, but its reply is lost.
    public static var replyLost: Code { Code(kind: .replyLost) }
    /// None of the servers could be reached; not done.
    public static var unreachable: Code { Code(kind: .unreachable) }
    /// The reply is unreadable or of an unexpected type; the command ran.
    public static var badReply: Code { Code(kind: .badReply) }
    /// A subscription may have missed messages. It is still subscribed: iterate over it again.
    public static var messagesLost: Code { Code(kind: .messagesLost) }
    /// An argument is out of range or cannot be encoded; not done.
    public static var invalidArgument: Code { Code(kind: .invalidArgument) }
    /// A value is not of the requested type; the command ran. See ``StoreClientError/reply``.
    public static var undecodable: Code { Code(kind: .undecodable) }
    /// Another client held the lock until the wait limit; not done.
    public static var lockBusy: Code { Code(kind: .lockBusy) }
    /// The lease of a lock ran out before its body returned. The outcome is that of the body.
    public static var leaseLost: Code { Code(kind: .leaseLost) }

    /// The code's name.
    public var description: String { kind.rawValue }
  }

  /// The kind of error.
  public let code: Code
  /// What is known about the command's effect.
  public let outcome: Outcome
  /// What failed, at which server, and why.
  public let message: String
  /// The server's error reply, if there was one.
  public let serverError: StoreServerError?
  /// The reply that could not be decoded, so that a popped value is not lost.
  public internal(set) var reply: StoreReply?

  init(_ code: Code, _ outcome: Outcome, _ message: String, _ server: StoreServerError? = nil) {
    self.code = code
    self.outcome = outcome
    self.message = message
    serverError = server
  }

  /// The message, with what is known about the effect.
  public var description: String {
    switch outcome {
    case .done: "\(message) (done)"
    case .notDone: "\(message) (not done)"
    case .unknown: "\(message) (outcome unknown)"
    }
  }
}
