import CycladesPaxos
import CycladesReplication
import CycladesTransport

/// The load on `ReplicaHost`, without tasks: each completion submits the next command. Unchecked:
/// it is used only on its reactor's thread.
final class CallbackLoad: ReplicaHostDelegate, @unchecked Sendable {
  /// The request in progress.
  private struct Run {
    let request: Request
    let caller: CheckedContinuation<Tally, any Error>
    var unvisited: Range<Int>
    var random = FastRandom()
    var inFlight = 0
    var tally = Tally()

    mutating func nextKey() -> Int? {
      if request.action == .write {
        return tally.operations > 0 && request.isExpired ? nil : random.key(in: request.keys)
      }
      while let key = unvisited.popFirst() {
        if request.action == .fill || Tally.isSampled(key) { return key }
      }
      return nil
    }
  }

  private let node: Node
  private let run = Guarded<Run?>(nil)
  private var host: ReplicaHost!

  private init(_ node: Node) { self.node = node }

  static func start(_ node: Node) throws -> Perform {
    let load = CallbackLoad(node)
    let thread = try ReactorThread.start(name: "replica", logger: node.logger) { reactor in
      // The first member leads, so rotating them spreads the leaders.
      let orders: [[NodeID]] = [[1, 2, 3], [2, 3, 1], [3, 1, 2]]
      let configuration = HostConfiguration(
        cluster: "bench", node: node.id, peers: node.peers, peerListen: node.peers[node.id]!,
        directory: node.directory,
        groups: (0..<node.shards).map { .init(id: UInt32($0), members: orders[$0 % 3]) })
      load.host = try ReplicaHost(configuration, reactor: reactor, logger: node.logger) { _ in
        RawCounters()
      }
      load.host.delegate = load
      try load.host.start()
    }
    return { request in
      try await withCheckedThrowingContinuation { caller in
        thread.mailbox.post { load.begin(request, caller) }
      }
    }
  }

  private func begin(_ request: Request, _ caller: CheckedContinuation<Tally, any Error>) {
    switch request.action {
    case .entries:
      caller.resume(returning: Tally(operations: host.groups.reduce(0) { $0 + Int($1.applied) }))
    case .fill, .write, .audit:
      run.value = Run(request: request, caller: caller, unvisited: request.keys)
      for _ in 0..<request.callers { submit() }
      finishIfIdle()
    default: caller.resume(throwing: request.unsupported)
    }
  }

  private var isAuditing: Bool { run.value?.request.action == .audit }

  private func submit() {
    guard let key = run.value?.nextKey() else { return }
    run.value?.inFlight += 1
    let group = UInt32(key % node.shards)
    let context = RequestContext(a: UInt64(key), b: 0)
    node.names[key].withBytes {
      if isAuditing { host.read(group, context, $0) } else { host.write(group, context, $0) }
    }
  }

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    guard outcome == .done, let value = reply.littleEndianInteger(as: Int.self) else {
      run.value.take()?.caller.resume(throwing: Failure("a command has the outcome \(outcome)"))
      return
    }
    if isAuditing {
      run.value?.tally.record(finalValue: value)
    } else {
      run.value?.tally.record(reply: value, key: Int(context.a))
    }
    run.value?.inFlight -= 1
    submit()
    finishIfIdle()
  }

  private func finishIfIdle() {
    guard run.value?.inFlight == 0, let finished = run.value.take() else { return }
    finished.caller.resume(returning: finished.tally)
  }
}
