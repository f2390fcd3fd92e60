import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Logging

/// A replica without tasks: each completion submits the next command. Unchecked: it is used only on
/// its reactor's thread.
final class Callbacks: ReplicaHostDelegate, @unchecked Sendable {
  private var host: ReplicaHost!
  private let counts = Guarded((unsent: 0, unfinished: 0))
  private var finished: CheckedContinuation<Void, Never>?

  static func start(_ replica: ReplicaConfiguration, logger: Logger) throws -> Subject {
    let callbacks = Callbacks()
    let thread = try ReactorThread.start(name: "replica", logger: logger) { reactor in
      let configuration = HostConfiguration(
        cluster: replica.cluster, node: replica.node, peers: replica.peers,
        peerListen: replica.peers[replica.node]!, directory: replica.directory,
        groups: [GroupConfiguration(id: 0, members: replica.founders)])
      callbacks.host = try ReplicaHost(configuration, reactor: reactor, logger: logger) { _ in
        BytesBank()
      }
      callbacks.host.delegate = callbacks
      try callbacks.host.start()
    }
    return Subject { _, count in
      await withCheckedContinuation { finished in
        thread.mailbox.post { callbacks.run(count, finished) }
      }
    } leader: {
      try await thread.executor.withReactor { _ in callbacks.host.leader(of: 0) }
    }
  }

  private func run(_ count: Int, _ finished: CheckedContinuation<Void, Never>) {
    (counts.value, self.finished) = ((count, count), finished)
    for _ in 0..<inFlight { submit() }
  }

  private func submit() {
    counts.value.unsent -= 1
    BytesBank.withTransfer(counts.value.unsent) { host.write(0, RequestContext(a: 0, b: 0), $0) }
  }

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    precondition(outcome == .done, "a command has failed")
    counts.value.unfinished -= 1
    if counts.value.unsent > 0 { submit() }
    if counts.value.unfinished == 0 { finished.take()?.resume() }
  }
}
