import CycladesPaxos
import CycladesReplication
import CycladesStore

/// A server command of which every reactor does a part: those of all nodes if it arrives on the
/// plain port, and those of one node if it arrives on another port.
///
/// The other reactors go first. The command's handler then does its own reactor's part, and finds
/// the others' results in `CommandRunner.answers`.
protocol FanOutCommand {
  /// How long other nodes are waited for.
  var timeout: ClusterQueries.Timeout { get }

  /// Parses a request; `nil` if it is malformed or has no such parts.
  init?(request: borrowing Arguments)

  /// Whether another node has a part in it.
  func concerns(_ peer: NodeID) -> Bool

  /// Does the part of a reactor other than the client's, and returns the result as records.
  func perform(on node: StoreNode) -> [[UInt8]]

  /// The same for a client of the sentinel port.
  func performForSentinel(on node: StoreNode) -> [[UInt8]]
}

extension FanOutCommand {
  var timeout: ClusterQueries.Timeout { ClusterQueries.Timeout() }

  func concerns(_ peer: NodeID) -> Bool { true }

  func performForSentinel(on node: StoreNode) -> [[UInt8]] { perform(on: node) }
}

extension Command {
  /// The fan-out command that a request for this command stands for, if any.
  func fanOut(_ arguments: borrowing Arguments) -> (any FanOutCommand)? {
    switch name {
    case "client" where arguments.count > 1 && arguments.equals(1, "TRACKING"):
      RedirectionLookup(request: arguments)
    case "client": ClientAction(request: arguments)
    case "config": StatisticsReset(request: arguments)
    case "info": KeyspaceSurvey(request: arguments)
    default: nil
    }
  }
}
