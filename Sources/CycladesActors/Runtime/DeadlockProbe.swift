import CycladesState

/// Finds methods that wait for each other.
///
/// A call carries its callers, which reveals a cycle within one chain of calls at once. Probes find
/// those between chains, by following what slow methods await.
struct DeadlockProbe {
  /// Each actor awaits the next.
  let path: [ActorAddress]
  /// The number of the first one's run.
  let run: UInt64

  static let interval = Duration.milliseconds(200)

  /// Goes on to the actors that the last one's method awaits.
  func forward(from method: RunningMethod, _ runtime: ActorRuntime) {
    var seen = Set(path.dropFirst())
    for next in method.turn.awaited where seen.insert(next).inserted {
      runtime.send(
        .probe(path: path + [next], turn: run), about: runtime.shard(of: next), to: runtime.node)
    }
  }

  func arrive(at leader: ShardLeader, _ runtime: ActorRuntime) {
    guard path.count > 1, let actor = path.last,
      let method = leader.scheduler.runningMethod(of: actor)
    else { return }
    if actor != path[0] {
      // Only the probe of a cycle's first actor goes round, so that only that one fails.
      if path[0].path < actor.path { forward(from: method, runtime) }
    } else if method.number == run, method.turn.awaited.contains(path[1]) {
      runtime.workers?.abort(method, .cycle(path))
    }
  }
}
