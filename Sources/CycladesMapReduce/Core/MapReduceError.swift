internal import CycladesTransport

/// The failure of a job, with a one-line message.
public struct MapReduceError: Error, CustomStringConvertible {
  /// The kind of failure. Match on this, not on `message`.
  public struct Code: Hashable, Sendable {
    private enum Kind: Int {
      case usage, input, output, memory, job, worker, protocolViolation, cancelled, spill, ledger
      case unproven
    }
    private let kind: Kind

    private init(kind: Kind) { self.kind = kind }

    /// Decodes the wire representation.
    init?(number: Int) {
      guard let kind = Kind(rawValue: number) else { return nil }
      self.kind = kind
    }
    var number: Int { kind.rawValue }

    /// The call is invalid: an unknown job, a malformed argument or a missing input.
    public static let usage = Code(kind: .usage)
    /// An input cannot be read, changed while the job ran, or is not in the job's record format.
    public static let input = Code(kind: .input)
    /// The output folder cannot be used or written.
    public static let output = Code(kind: .output)
    /// A limit on memory, or on the size of one record or pair, was exceeded.
    public static let memory = Code(kind: .memory)
    /// The job's own code failed: too many bad records, undecodable values, or nondeterministic
    /// results.
    public static let job = Code(kind: .job)
    /// Workers could not be started, or too many of them were lost.
    public static let worker = Code(kind: .worker)
    /// A peer sent an invalid message, or runs another program.
    public static let protocolViolation = Code(kind: .protocolViolation)
    /// A spill file cannot be written or read.
    public static let spill = Code(kind: .spill)
    /// The job log is unavailable, or another coordinator has taken over the job. The output folder
    /// is left intact so that the job can be resumed.
    public static let ledger = Code(kind: .ledger)
    /// The job was cancelled.
    public static let cancelled = Code(kind: .cancelled)
    /// Only all rows of a table can tell how to read it. `PlannedJob` handles this.
    static let unproven = Code(kind: .unproven)
  }

  /// The kind of failure.
  public let code: Code
  /// One line: what failed, on which input, what to do.
  public let message: String
  /// The error that caused it, when another layer reported one.
  public let cause: (any Error)?

  /// Makes an error.
  public init(_ code: Code, _ message: String, cause: (any Error)? = nil) {
    self.code = code
    self.message = message
    self.cause = cause
  }

  /// Wraps any error as a `MapReduceError`.
  init(wrapping error: any Error) {
    switch error {
    case let error as MapReduceError: self = error
    case let error as AttemptFailed: self = error.reason
    case is TransportError:
      self.init(.memory, "the job's intermediate data does not fit in memory", cause: error)
    default: self.init(.job, "the job failed", cause: error)
    }
  }

  /// The message, with its cause.
  public var description: String {
    guard let cause else { return message }
    return "\(message): \(cause)"
  }
}

/// An attempt failed in a way that another attempt may not.
struct AttemptFailed: Error {
  let reason: MapReduceError
}
