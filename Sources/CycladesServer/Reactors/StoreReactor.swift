import CycladesReplication
import CycladesTransport
import Synchronization

/// One reactor of a node, as the server's threads and the node's other reactors see it.
///
/// The conformance is unchecked: `node` is used only on the reactor's thread, or after that thread
/// has ended.
final class StoreReactor: @unchecked Sendable {
  /// The reactor's node, while it runs.
  var node: StoreNode?
  /// The bytes of keys and values at the last memory check.
  let usedBytes = Atomic(0)
  /// The keys that the policy may evict, at that check.
  let evictableCount = Atomic(0)
  /// The space that the next snapshot needs, and the size of the log, at the last disk check.
  let snapshotBytes = Atomic(0)
  let logBytes = Atomic(0)
  /// The number of clients on this reactor.
  let clientCount = Atomic(0)

  /// The node's boot ID, once the reactor's data is open.
  let bootID = Mutex<BootID?>(nil)

  private let lockedMailbox = Mutex<Mailbox?>(nil)

  /// The reactor's mailbox; `nil` until its node has started.
  var mailbox: Mailbox? { lockedMailbox.withLock { $0 } }

  /// Starts serving clients and other reactors; call on the thread of `reactor`. Returns the bound
  /// addresses, which the other reactors share.
  func start(_ reactor: Reactor, at addresses: StoreServerAddresses?) throws -> StoreServerAddresses
  {
    let node = node!
    try node.start(at: addresses)
    node.stop = { [self] in stop(reactor) }
    lockedMailbox.withLock { $0 = reactor.mailbox }
    return node.addresses
  }

  /// Drains the node, then stops `reactor`; call on its thread.
  func stop(_ reactor: Reactor) {
    // The other reactors can reach the node until none of them has clients.
    node?.drain { [self] in
      node = nil
      reactor.stop()
    }
  }
}
