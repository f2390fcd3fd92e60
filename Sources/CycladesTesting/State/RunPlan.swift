import CycladesPaxos

/// What the clients and the faults of one run do, in order. It is a function of the seed.
///
/// Each plan has three episodes, with commands before, during and after each:
///
/// - A node is down while the others compact their logs, so it needs a snapshot transfer.
/// - Later one or all nodes crash, and restore their own snapshots.
/// - Before, between or after these, a node is partitioned from the others.
///
/// An action that does not fit the cluster's condition is skipped, so any subset of a plan is a
/// plan. That is what shrinking relies on.
struct RunPlan {
  enum Action {
    /// Generates a command from `seed`, proposes it at a node, and runs for `pause`.
    case propose(seed: UInt64, node: Int, pause: Duration)
    /// Crashes a node; `nil` is the leader.
    case crash(Int?, isSilent: Bool)
    /// Starts the nodes that are down.
    case restart
    /// Cuts a node off; `nil` is the leader.
    case partition(Int?)
    case heal
    /// Makes the nodes that are up write a snapshot and drop the log before it.
    case compact
    case advanceClocks(Duration)
    case wait(Duration)
    /// Waits until the nodes that are up have applied all commands.
    case settle
  }

  private(set) var actions: [Action] = []
  private var random: SplitMix

  init(seed: UInt64, commandCount: Int) {
    random = SplitMix(seed: seed)
    var episodes = [transfer(), restore()]
    episodes.insert(partition(), at: random.index(below: 3))
    // `nil` stands for a share of the commands.
    let outline = [.settle, nil] + episodes.joined()
    let shares = outline.count { $0 == nil }
    var share = 0
    for action in outline {
      if let action {
        actions.append(action)
        continue
      }
      propose((share + 1) * commandCount / shares - share * commandCount / shares)
      share += 1
    }
  }

  private mutating func transfer() -> [Action?] {
    let crash = Action.crash(victim(), isSilent: random.chance(300))
    // A leader keeps the entries that a peer lacks in memory for an election timeout.
    return [
      crash, nil, .settle, .wait(ReplicaCluster.electionTimeout), .compact, .restart, nil, .settle,
    ]
  }

  private mutating func partition() -> [Action?] {
    let outage = Duration.milliseconds(random.uniform(0...600))
    return [.partition(victim()), nil, .wait(outage), nil, .heal, nil, .settle]
  }

  private mutating func restore() -> [Action?] {
    let victims: [Int?] = random.chance(250) ? ReplicaCluster.nodes.map { $0 } : [victim()]
    let crashes: [Action?] = victims.map { .crash($0, isSilent: random.chance(300)) }
    return [nil] + crashes + [.restart, nil, .settle]
  }

  private mutating func victim() -> Int? { random.chance(500) ? nil : node() }

  private mutating func node() -> Int { 1 + random.index(below: ReplicaCluster.nodes.count) }

  private mutating func propose(_ count: Int) {
    // Between a second and half a day, for states that act on `ApplyContext.time`.
    if random.chance(250) { actions.append(.advanceClocks(.seconds(1 << random.uniform(0...15)))) }
    for _ in 0..<count {
      // Commands without a pause between them share a log entry or race from different nodes.
      let pause = random.chance(500) ? .zero : Duration.microseconds(random.uniform(0...4_000))
      actions.append(.propose(seed: random.next(), node: node(), pause: pause))
    }
  }
}
