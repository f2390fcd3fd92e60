import CycladesActors
import CycladesPaxos

/// Which of two releases each node of a simulation runs, and which is deployed next.
struct Rollout {
  typealias Release = (types: ActorTypes, options: ActorOptions)

  private let old: Release
  private let new: Release
  private var upgraded: Set<NodeID> = []
  private var isRollingBack = false
  /// False once the app version may have risen.
  private var mayRollBack = true

  init(from old: Release, to new: Release) {
    self.old = old
    self.new = new
  }

  var isComplete: Bool { upgraded.count == SimulatedNodes.founders.count }

  /// A node that joins has the new release.
  func isUpgraded(_ node: NodeID) -> Bool {
    upgraded.contains(node) || !SimulatedNodes.founders.contains(node)
  }

  func release(of node: NodeID) -> Release { isUpgraded(node) ? new : old }

  /// Changes the release of a founder, and returns it; `nil` if none is left to change.
  mutating func advance(mayTurn: Bool, using random: inout some RandomNumberGenerator) -> NodeID? {
    if isComplete || Int.random(in: 0..<4, using: &random) == 0 { isRollingBack.toggle() }
    if !mayTurn || !mayRollBack || upgraded.isEmpty { isRollingBack = false }
    let candidates = SimulatedNodes.founders.filter { upgraded.contains($0) == isRollingBack }
    guard let node = candidates.randomElement(using: &random) else { return nil }
    upgraded.formSymmetricDifference([node])
    if isComplete, new.options.appVersion > old.options.appVersion { mayRollBack = false }
    return node
  }
}
