public import CycladesState

/// The result of `Simulation.check` for a state whose commands are `Command`s.
public struct StateReport<Command: Sendable>: Sendable, CustomStringConvertible {
  /// The first failure; `nil` if all seeds passed.
  public internal(set) var failure: StateFailure<Command>?
  /// What happened in the seeds up to and including the failing one.
  public internal(set) var statistics = StateStatistics()
  /// A hash over all events of these seeds, in order. It is equal when a check is repeated.
  public internal(set) var traceHash: UInt64 = 0
  /// Says which check could not be made, and why; `nil` if all were.
  public internal(set) var caveat: String?

  /// The counts in one line, after the failure if there is one.
  public var description: String {
    failure.map { "\($0)\nUp to the failure: \(statistics)" }
      ?? "Passed: \(statistics)" + (caveat.map { "\n\($0)" } ?? "")
  }
}

/// What happened in the runs of a `Simulation.check`.
public struct StateStatistics: Sendable, Hashable, CustomStringConvertible {
  /// The seeds that were run.
  public internal(set) var seeds = 0
  /// The commands that were decided and applied, each counted once.
  public internal(set) var commands = 0
  /// The commands among them for which `apply` threw.
  public internal(set) var rejected = 0
  /// Crashes of a process or of its machine.
  public internal(set) var crashes = 0
  /// Starts of a node after a crash.
  public internal(set) var restarts = 0
  /// Times that a node was cut off from the others.
  public internal(set) var partitions = 0
  /// Snapshots that nodes wrote to their disks.
  public internal(set) var snapshots = 0
  /// Snapshots that nodes restored, from their own disks or from a peer.
  public internal(set) var restores = 0
  /// Snapshots that nodes received from a peer and installed.
  public internal(set) var transfers = 0

  mutating func add(_ other: StateStatistics) {
    seeds += other.seeds
    commands += other.commands
    rejected += other.rejected
    crashes += other.crashes
    restarts += other.restarts
    partitions += other.partitions
    snapshots += other.snapshots
    restores += other.restores
    transfers += other.transfers
  }

  /// The counts in one line.
  public var description: String {
    "\(seeds) seeds, \(commands) commands (\(rejected) rejected), \(crashes) crashes, "
      + "\(restarts) restarts, \(partitions) partitions, \(snapshots) snapshots, "
      + "\(restores) restores, \(transfers) snapshot transfers"
  }
}

/// Where the cause of a ``StateFailure`` lies.
public enum StateFailureKind: String, Sendable {
  /// The invariant does not hold after a command or an expiry, or in the initial state.
  case invariant
  /// A snapshot does not restore the state that it was taken of.
  case snapshot
  /// Equal states and commands lead to different states, results or encoded bytes.
  case nondeterminism
  /// A command or a result does not survive its encoding.
  case encoding
  /// The cluster lost or repeated a command, or did not recover. The state is not the cause.
  case replication
  /// No command took effect, so the check shows nothing.
  case nothingApplied
}

/// A bug that `Simulation.check` found, with a short way to reproduce it.
public struct StateFailure<Command: Sendable>: Error, CustomStringConvertible {
  /// Something that happens to the state or to the cluster. Nodes are numbered from 1.
  public enum Step: Sendable, CustomStringConvertible {
    /// `apply` is called.
    case command(Command, ApplyContext)
    /// `advance(to:)` is called, because log time has reached the state's `nextDeadline`.
    case advance(to: UInt64)
    /// The state is replaced by its own snapshot, as after a restart or a snapshot transfer.
    case restore
    /// The running nodes write a snapshot and drop the log before it.
    case snapshot
    /// A node crashes.
    case crash(node: Int)
    /// A node starts from the contents of its disk.
    case restart(node: Int)
    /// A node is cut off from the others.
    case partition(node: Int)
    /// A node is connected to the others again.
    case heal(node: Int)

    var changesState: Bool {
      switch self {
      case .command, .advance: true
      default: false
      }
    }

    /// The step in one line.
    public var description: String {
      switch self {
      case .command(let command, let context):
        "apply \(describe(command))   [slot \(context.slot), time \(context.time)]"
      case .advance(let time): "advance to time \(time)"
      case .restore: "take a snapshot and restore it"
      case .snapshot: "the running nodes take a snapshot"
      case .crash(let node): "node \(node) crashes"
      case .restart(let node): "node \(node) restarts"
      case .partition(let node): "node \(node) is cut off"
      case .heal(let node): "node \(node) is reconnected"
      }
    }
  }

  /// Where the cause lies.
  public let kind: StateFailureKind
  /// The failing seed; `nil` if the check as a whole applied nothing.
  public let seed: UInt64?
  /// What went wrong, on which field, and what to do about it.
  public let message: String
  /// The steps that lead from the initial state to the failure, after shrinking.
  public let steps: [Step]
  /// Every step of the failing run before shrinking, with its virtual time.
  public let trace: [String]

  /// The commands among the ``steps``.
  public var commands: [Command] {
    steps.compactMap { if case .command(let command, _) = $0 { command } else { nil } }
  }

  /// The kind, the message, the steps, and how to replay them.
  public var description: String {
    guard let seed else { return "FAILED (\(kind)): \(message)" }
    return "FAILED (\(kind)) in seed \(seed): \(message)\n" + Self.list(steps)
      + "Replay with `seeds: [\(seed)]`."
  }

  static func list(_ steps: [Step]) -> String {
    if steps.isEmpty { return "" }
    return "Steps from the initial state:\n"
      + steps.enumerated().map { "  \($0.offset + 1). \($0.element)\n" }.joined()
  }
}

/// A failure that is not yet tied to a seed.
struct Finding: Error {
  let kind: StateFailureKind
  let message: String
  /// Whether a snapshot was restored before the last step, and only that step shows the damage.
  var followsRestore = false

  init(_ kind: StateFailureKind, _ message: String) {
    self.kind = kind
    self.message = message
  }
}
