import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Synchronization

/// One reactor's connection to the others of its node; see `HostShare`.
///
/// Tasks take an app's commands straight to the reactor of their shard, so this carries only the
/// map, reports, and frames that a peer has sent to the wrong reactor.
final class SiblingLink: SiblingHosts {
  /// A reactor as the others see it. Unchecked: `link` is used only on its own thread.
  final class Address: @unchecked Sendable {
    fileprivate let mailbox: Mailbox
    /// Set while its node runs.
    fileprivate weak var link: SiblingLink?
    fileprivate let snapshotBytes = Atomic(0)
    fileprivate let reclaimableBytes = Atomic(0)
    fileprivate let logBytes = Atomic(0)

    init(_ mailbox: Mailbox) { self.mailbox = mailbox }
  }

  let share: HostShare
  private let addresses: [Address]
  private weak var client: GroupClient?
  private weak var tracker: MapTracker?
  private var handedOverCount = 0
  private var whenHandedOver: (() -> Void)?

  init(_ index: Int, of addresses: [Address]) {
    share = HostShare(index: index, count: addresses.count)
    self.addresses = addresses
  }

  /// Begins to receive, once the host has started.
  func open(_ client: GroupClient, _ tracker: MapTracker) {
    (self.client, self.tracker) = (client, tracker)
    addresses[share.index].link = self
    client.host.siblings = self
    // Reactors start in order, so the later of two introduces both.
    for earlier in 0..<share.index {
      tell(earlier) { [index = share.index, activity = client.host.activity] other in
        guard let host = other.client?.host else { return }
        host.addSibling(activity)
        other.tell(index) { [activity = host.activity] in $0.client?.host.addSibling(activity) }
      }
    }
  }

  /// Runs `body` on another reactor, if its node runs.
  private func tell(_ index: Int, _ body: @escaping @Sendable (SiblingLink) -> Void) {
    let address = addresses[index]
    address.mailbox.post { _ in if let link = address.link { body(link) } }
  }

  private func tellOthers(_ body: @escaping @Sendable (SiblingLink) -> Void) {
    for index in addresses.indices where index != share.index { tell(index, body) }
  }

  /// Runs a request on the reactor that owns a group, and its completion on this one.
  func forward(
    to group: UInt32, _ completion: @escaping GroupClient.Completion,
    _ request: @escaping @Sendable (GroupClient, @escaping GroupClient.Completion) -> Void
  ) {
    let (owner, own) = (addresses[share.owner(of: group)], addresses[share.index])
    let receiver = Receiver(completion)
    let reply: @Sendable (Result<[UInt8], ReplicationError>) -> Void = { result in
      own.mailbox.post { _ in receiver.take()?(result) }
    }
    owner.mailbox.post { _ in
      guard let client = owner.link?.client else { return reply(.failure(.stopped(by: nil))) }
      request(client, reply)
    } orDropped: {
      reply(.failure(.stopped(by: nil)))
    }
  }

  func publish(_ map: ShardMap) { tellOthers { $0.tracker?.adopt(map) } }

  /// Calls `done` when every reactor has handed its leaderships over, for which it needs the others.
  func handedOver(_ done: @escaping () -> Void) {
    whenHandedOver = done
    tellOthers { $0.countHandOver() }
    countHandOver()
  }

  private func countHandOver() {
    handedOverCount += 1
    if handedOverCount >= share.count { whenHandedOver.take()?() }
  }

  // MARK: For the host

  func pass(_ frame: Bytes, from peer: NodeID, incarnation: UInt64, to host: Int) {
    let bytes = [UInt8](copying: frame.span)
    tell(host) { $0.client?.host.received(bytes, passedOnFrom: peer, incarnation: incarnation) }
  }

  func introduce(_ hello: PeerHello) {
    tellOthers { $0.client?.host.introduced(by: hello) }
  }

  func pass(_ seed: ForkSeed, to host: Int) { tell(host) { $0.client?.host.received(seed) } }

  func scrubRuns() { tellOthers { $0.client?.host.scrubRuns() } }

  func total(reclaimableBytes: Int) -> Int {
    addresses[share.index].reclaimableBytes.store(reclaimableBytes, ordering: .relaxed)
    return addresses.reduce(0) { $0 + $1.reclaimableBytes.load(ordering: .relaxed) }
  }

  func totals(snapshotBytes: Int, logBytes: Int) -> (snapshotBytes: Int, logBytes: Int) {
    addresses[share.index].snapshotBytes.store(snapshotBytes, ordering: .relaxed)
    addresses[share.index].logBytes.store(logBytes, ordering: .relaxed)
    return addresses.reduce((0, 0)) {
      (
        $0.0 + $1.snapshotBytes.load(ordering: .relaxed),
        $0.1 + $1.logBytes.load(ordering: .relaxed)
      )
    }
  }
}
