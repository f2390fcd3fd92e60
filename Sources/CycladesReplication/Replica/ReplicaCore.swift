import CycladesPaxos
import CycladesTransport
import Logging

/// The part of a `Replica` that runs on its reactor: wires the host of one group to the callers,
/// the leadership feed and member changes. Simulations run it without a thread.
final class ReplicaCore: BatchDelegate {
  let host: ReplicaHost
  let calls: PendingCalls
  let changes: ChangeRequester
  let book: AddressBook
  private let proposer: ChangeProposer
  private let removal: RemovalTracker
  private var addition: SelfAddition?
  private let tracker: LeadershipTracker
  private let onFailure: (ReplicationError) -> Void
  private var hasSeenLeader = false

  private static let tickInterval = Duration.milliseconds(10)

  /// Opens the data folder and starts the host.
  init(
    _ configuration: ReplicaConfiguration, founders: [NodeID], reactor: Reactor,
    resolver: NameResolver, feed: LeadershipFeed, logger: Logger,
    machine: @escaping () -> any StateMachine,
    onFailure: @escaping (ReplicationError) -> Void = { _ in }
  ) throws(ReplicationError) {
    var hostConfiguration = try configuration.host(founders: founders)
    hostConfiguration.isOfReplica = true
    host = try ReplicaHost(hostConfiguration, reactor: reactor, logger: logger) { _ in machine() }
    self.onFailure = onFailure
    let addsItself = configuration.joinsAutomatically && configuration.peerNames[host.node] != nil
    removal = try RemovalTracker(host, isJoining: configuration.isJoining || addsItself)
    announce(on: host, hasSeenLeader: false)
    try host.start()
    calls = PendingCalls(host)
    book = AddressBook(host, names: configuration.peerNames, resolver: resolver)
    proposer = ChangeProposer(host, book: book, resolver: resolver)
    changes = ChangeRequester(host, proposer: proposer)
    if configuration.joinsAutomatically, let address = configuration.peerNames[host.node] {
      addition = SelfAddition(host, changes, address: address)
    }
    tracker = LeadershipTracker(host, feed: feed, removal: removal)
    host.delegate = self
    tick()
  }

  private func tick() {
    if host.isStopping { return }
    if !hasSeenLeader, host.member(0)?.core.commit ?? 0 > 0 {
      hasSeenLeader = true
      announce(on: host, hasSeenLeader: true)
    }
    if addition == nil, host.replacesLostNode {
      addition = SelfAddition(host, changes, address: book.ownAddress)
    }
    removal.tick()
    calls.refuseLocalReads(because: removal.isRemoved ? RemovalTracker.explanation : nil)
    tracker.tick()
    book.tick()
    proposer.tick()
    addition?.tick()
    changes.tick()
    host.reactor.schedule(after: Self.tickInterval) { self.tick() }
  }

  /// Transfers leadership if the replica has it, stops the replica, then calls `done`.
  func stop(_ done: @escaping () -> Void) {
    tracker.resign()
    host.handOver { [self] in
      host.stop {
        self.changes.stop()
        done()
      }
    }
  }

  func failed(_ error: ReplicationError) {
    tracker.resign()
    changes.stop()
    onFailure(error)
  }

  func leadershipChanged(_ group: UInt32) { tracker.publish() }

  func noticed(_ notice: RawSpan, from peer: NodeID) {
    switch ReplicaMessage(decoding: notice) {
    case .addresses(let records): book.merge(records)
    case .request(let request): host.send(.response(proposer.respond(to: request)), to: peer)
    case .response(let response): changes.received(response, from: peer)
    case nil: break
    }
  }

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    calls.completed(context, outcome, reply)
  }

  func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    calls.complete(contexts, replies)
  }

  func completeLate(_ context: RequestContext, _ reply: RawSpan) {}
}

private func announce(on host: ReplicaHost, hasSeenLeader: Bool) {
  let founders = host.configuration.groups[0].members
  host.announcement = ReplicaAnnouncement(founders: founders, hasSeenLeader: hasSeenLeader).encoded
}
