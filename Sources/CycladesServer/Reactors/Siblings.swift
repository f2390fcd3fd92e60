import CycladesReplication

/// A feature's way to its own instances on the node's other reactors.
///
/// Calls leave in one batch at the end of the event loop iteration, and run in the order in which
/// they were made.
struct Siblings<Owner> {
  private let host: SharedHost
  private let owner: @Sendable (StoreNode) -> Owner

  /// `nil` for a node with one reactor.
  ///
  /// - Parameter owner: finds the instance on a reactor.
  init?(_ host: SharedHost?, _ owner: @escaping @Sendable (StoreNode) -> Owner) {
    guard let host else { return nil }
    self.host = host
    self.owner = owner
  }

  /// Which reactor this is, and which shards it has.
  var share: HostShare { host.share }

  func tell(_ reactor: Int, _ body: @escaping @Sendable (Owner) -> Void) {
    host.tell(reactor) { [owner] in body(owner($0)) }
  }

  func tellOthers(_ body: @escaping @Sendable (Owner) -> Void) {
    host.tellOthers { [owner] in body(owner($0)) }
  }

  /// Runs `question` on another reactor, and `receive` here in a later iteration.
  func ask<Answer: Sendable>(
    _ reactor: Int, _ question: @escaping @Sendable (Owner) -> Answer,
    _ receive: @escaping (Answer) -> Void
  ) {
    host.ask(reactor, { [owner] in question(owner($0)) }, receive)
  }

  /// Like `ask`, of all other reactors; the answers are in the order of the reactors.
  func askOthers<Answer: Sendable>(
    _ question: @escaping @Sendable (Owner) -> Answer, _ receive: @escaping ([Answer]) -> Void
  ) {
    host.askOthers({ [owner] in question(owner($0)) }, receive)
  }
}
