import CycladesPaxos
import CycladesStore

/// A part of the server that keeps its own state on each reactor and follows the node's events.
///
/// ``StoreNode`` calls these hooks on all features in the order of its list. Each has an empty
/// default.
protocol Feature: AnyObject {
  /// The kinds of notices that `receive` takes. A kind belongs to one feature.
  var noticeKinds: [NoticeKind] { get }

  /// The node has begun to serve.
  func start()

  /// The node serves no more: drop everything that refers back to it.
  func release()

  /// Another node, or another reactor of this node, has broadcast a notice.
  func receive(_ notice: RawSpan, from peer: NodeID)

  /// This node has learned of a new leader of a group, or that it has none.
  func leadershipChanged(_ group: UInt32)

  /// The slot table has changed.
  func slotsChanged(_ completedSplits: [SlotTable.Split])

  func connectionOpened(_ client: ClientConnection)

  /// The client has sent RESET.
  func connectionReset(_ client: ClientConnection)

  /// By default the same as `connectionReset`.
  func connectionClosed(_ client: ClientConnection)
}

extension Feature {
  var noticeKinds: [NoticeKind] { [] }
  func start() {}
  func release() {}
  func receive(_ notice: RawSpan, from peer: NodeID) {}
  func leadershipChanged(_ group: UInt32) {}
  func slotsChanged(_ completedSplits: [SlotTable.Split]) {}
  func connectionOpened(_ client: ClientConnection) {}
  func connectionReset(_ client: ClientConnection) {}
  func connectionClosed(_ client: ClientConnection) { connectionReset(client) }
}

/// A feature that has work in every event loop iteration. The others cost an iteration nothing.
protocol IterationFeature: Feature {
  /// An iteration is ending. Shards may be inspected now, but not during a completion.
  func iterationEnding()
}

/// A node's features, in the order in which their hooks run.
struct FeatureList {
  let all: [any Feature]
  let iterated: [any IterationFeature]
  private let receivers: [NoticeKind: any Feature]

  init(_ all: [any Feature]) {
    self.all = all
    iterated = all.compactMap { $0 as? any IterationFeature }
    receivers = Dictionary(
      uniqueKeysWithValues: all.flatMap { feature in feature.noticeKinds.map { ($0, feature) } })
  }

  /// Passes a notice to the feature that takes its kind.
  func receive(_ notice: RawSpan, from peer: NodeID) {
    if let kind = NoticeKind(of: notice) { receivers[kind]?.receive(notice, from: peer) }
  }
}
