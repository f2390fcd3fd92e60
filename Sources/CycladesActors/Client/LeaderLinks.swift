import CycladesReplicated
import CycladesReplication
import CycladesTransport

/// A client's connections to the nodes that lead shards, which spare its calls a hop.
///
/// They are only a short cut. Any node takes any call, and a link whose node fails continues with the client's own
/// addresses until its calls have ended.
final class LeaderLinks: Sendable {
  private struct State {
    var groupCount: Int
    var leaders: [UInt32]?
    var links: [UInt32: ClientLink] = [:]
    /// Those that no call begins on, until their calls have released them.
    var retired: [Weak] = []
    /// By node, the time before which it is not dialled.
    var dialAt: [UInt32: ContinuousClock.Instant] = [:]
    /// In seconds since 1970.
    var refreshedAt = 0
    var isRefreshing = false
    var isClosed = false

    mutating func retire(_ node: UInt32) {
      retired.removeAll { $0.link == nil }
      if let link = links.removeValue(forKey: node) { retired.append(Weak(link: link)) }
    }
  }

  private struct Weak {
    weak var link: ClientLink?
  }

  private let configuration: ReplicatedClientConfiguration
  private let shardCount: Int
  private let state: Lock<State>

  private static let dialTimeout = Duration.seconds(2)
  /// The nodes' own addresses may be out of a client's reach for good.
  private static let redialDelay = Duration.seconds(30)

  init(_ configuration: ReplicatedClientConfiguration, shardCount: Int) {
    self.configuration = configuration
    self.shardCount = shardCount
    state = Lock(State(groupCount: shardCount))
  }

  var layout: ShardLayout {
    ShardLayout(shardCount: shardCount, groupCount: state.withLock { $0.groupCount })
  }

  /// See `ClientRequest.LeadersAnswer`.
  var byShard: [UInt32]? { state.withLock { $0.leaders } }

  /// The link to a shard's leader, if there is one, and whether the caller is to `refresh` the leaders.
  func link(to shard: Int, atSecond now: Int) -> (link: ClientLink?, isStale: Bool) {
    state.withLock { state in
      let isStale =
        exchange(&state.refreshedAt, with: now) != now && !exchange(&state.isRefreshing, with: true)
      guard let leader = state.leaders?[shard], let link = state.links[leader] else {
        return (nil, isStale)
      }
      if link.hasStrayed { state.retire(leader) }
      return (state.links[leader], isStale)
    }
  }

  /// Takes a node's answer, or its failure, and dials the leaders that have no link.
  func refresh(with answer: ClientRequest.LeadersAnswer?) {
    let due: [UInt32: String] = state.withLock { state in
      state.isRefreshing = false
      guard let answer, (1...shardCount).contains(answer.groupCount),
        answer.leaders?.count ?? shardCount == shardCount
      else { return [:] }
      state.groupCount = answer.groupCount
      state.leaders = answer.leaders
      // The client's own link leads to the node that has answered.
      let wanted = answer.addresses.filter { $0.key != answer.node }
      for node in state.links.keys where wanted[node] == nil { state.retire(node) }
      let due = wanted.filter { state.links[$0.key] == nil && state.dialAt[$0.key] ?? .now <= .now }
      for node in due.keys { state.dialAt[node] = .now + Self.redialDelay }
      return state.isClosed ? [:] : due
    }
    for (node, address) in due { Task.detached { await self.dial(node, at: address) } }
  }

  private func dial(_ node: UInt32, at address: String) async {
    guard
      let link = try? await configuration.connect(within: Self.dialTimeout, preferring: address),
      !link.hasStrayed, link.groupCount == shardCount
    else { return }
    state.withLock { state in
      state.dialAt[node] = nil
      if !state.isClosed { state.links[node] = link }
    }
  }

  /// Fails the pending calls.
  func close() async {
    let links = state.withLock { state in
      state.isClosed = true
      return Array(exchange(&state.links, with: [:]).values) + state.retired.compactMap(\.link)
    }
    for link in links { await link.close() }
  }
}
