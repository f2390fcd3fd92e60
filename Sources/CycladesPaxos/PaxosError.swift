/// An error from creating a replica or from a request that it refuses.
public struct PaxosError: Error, CustomStringConvertible, Sendable {
  /// The kind of error.
  public struct Code: Hashable, Sendable {
    private enum Value {
      case configuration, recovery, notLeader, pending, membership, quorum, busy, target
    }
    private let value: Value

    /// The configuration is invalid.
    public static let invalidConfiguration = Code(value: .configuration)
    /// The recovered state is inconsistent: no replica can have written it.
    public static let invalidRecovery = Code(value: .recovery)
    /// Only a leader can do this.
    public static let notLeader = Code(value: .notLeader)
    /// Another membership change is in progress.
    public static let changePending = Code(value: .pending)
    /// The proposed membership is invalid.
    public static let invalidMembership = Code(value: .membership)
    /// Too few of the proposed members are up to date to form a quorum.
    public static let noLiveQuorum = Code(value: .quorum)
    /// Try again later: the window is full, a new ballot is not open yet, or a leadership transfer
    /// is in progress.
    public static let busy = Code(value: .busy)
    /// The leadership cannot be transferred to that node.
    public static let invalidTarget = Code(value: .target)
  }

  /// The kind of error.
  public let code: Code
  /// A description of the problem.
  public let message: String

  init(_ code: Code, _ message: String) {
    self.code = code
    self.message = message
  }

  /// The message.
  public var description: String { message }
}
