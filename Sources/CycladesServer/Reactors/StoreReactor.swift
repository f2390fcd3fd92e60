import CycladesReplication
import CycladesTransport
import Synchronization

/// One reactor of a node, as the server's threads and the node's other reactors see it.
///
/// Unchecked because the compiler cannot see it: `node` is only used on the reactor's thread, and by
/// nobody else before that has ended.
final class StoreReactor: @unchecked Sendable {
  /// What lives on the reactor, from its start to its end.
  var node: StoreNode?
  /// Bytes of keys and values, as they were when a limit was last looked at.
  let usedBytes = Atomic(0)
  /// What the next snapshot here still takes, and what is in the log, as they were when the disk was last looked at.
  let snapshotBytes = Atomic(0)
  let logBytes = Atomic(0)
  /// Clients that are connected here.
  let clientCount = Atomic(0)

  /// That of the node, once the reactor's part of the data is opened.
  let bootID = Mutex<BootID?>(nil)

  private let way = Mutex<Mailbox?>(nil)

  /// The way onto the reactor; `nil` until its node has started.
  var mailbox: Mailbox? { way.withLock { $0 } }

  /// Begins to serve, also the other reactors; on the thread of `reactor`. Returns where it listens: there the
  /// others do, too.
  func start(_ reactor: Reactor, at addresses: StoreServerAddresses?) throws -> StoreServerAddresses
  {
    let node = node!
    try node.start(at: addresses)
    way.withLock { $0 = reactor.mailbox }
    return node.addresses
  }
}
