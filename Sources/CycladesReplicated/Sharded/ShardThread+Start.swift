import CycladesReplication
import CycladesState
import CycladesTransport
import Logging

extension ShardThread {
  typealias NodeFactory =
    @Sendable (
      Reactor, HostConfiguration, SiblingLink?, _ onFailure: @escaping (ReplicationError) -> Void
    ) throws -> ShardNode<State>

  /// Starts the reactors of a node. None listens before all have recovered their folders.
  static func start(
    count: Int, _ replica: ReplicaConfiguration, _ node: HostConfiguration, logger: Logger,
    makeNode: @escaping NodeFactory
  ) throws(ReplicationError) -> [ShardThread] {
    var (node, reactors) = (node, [ReactorThread]())
    var recoveries: [ThreadOutcome<Confined<ShardNode<State>>>] = []
    let failure = Lock<ReplicationError?>(nil)
    node.share = HostShare(count: count)
    try SharedFolder.prepare(node)
    do {
      for _ in 0..<count { reactors.append(try replica.startThread(logger: logger) { _ in }) }
      let addresses = reactors.map { SiblingLink.Address($0.mailbox) }
      for index in 0..<count {
        let recovery = reactors[index].call { [host = node.forReactor(index)] reactor in
          let siblings = count == 1 ? nil : SiblingLink(index, of: addresses)
          return Confined(
            try makeNode(reactor, host, siblings) { error in
              failure.withLock { $0 = $0 ?? error }
              reactor.stop()
            })
        }
        recoveries.append(recovery)
        // The others share the boot ID of the first, and recover in parallel.
        if index == 0 { node.bootID = try recovery.wait().value.host.bootID }
      }
      let nodes = try recoveries.map { try $0.wait() }
      let threads = try zip(reactors, nodes).map { reactor, node in
        let queue = try reactor.call { _ in
          try node.value.start()
          return CallQueue(node.value.calls)
        }.wait()
        return ShardThread(reactor, node, queue, failure: failure)
      }
      abortTogether(threads)
      return threads
    } catch {
      for (reactor, recovery) in zip(reactors, recoveries) {
        reactor.mailbox.post { _ in try? recovery.wait().value.host.stop() }
      }
      for reactor in reactors { reactor.stop() }
      for reactor in reactors { reactor.join() }
      throw error as? ReplicationError ?? ReplicationError(.ioFailed, "\(error)")
    }
  }

  private static func abortTogether(_ threads: [ShardThread]) {
    for thread in threads where threads.count > 1 {
      Task.detached {
        if await thread.finished() != nil { for other in threads { other.abort() } }
      }
    }
  }
}

extension HostConfiguration {
  /// The part of a node's configuration for one of its reactors.
  func forReactor(_ index: Int) -> HostConfiguration {
    var host = self
    host.share.index = index
    host.directory = SharedFolder.path(host.share, in: directory)
    host.limits.logBytesTarget = max(limits.segmentBytes, limits.logBytesTarget / share.count)
    return host
  }
}
