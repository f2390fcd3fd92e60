import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Founding, without a host")
struct ClusterFoundingTests {
  /// One of three founders with a blank folder, which records what it is told to do.
  private final class Founder: FoundingHost {
    enum Effect: Equatable {
      case stored(String)
      case joined
      case admitted(NodeID?)
      case disconnected(NodeID)
    }

    let process: PeerIdentity
    var now: UInt64 = 0
    var votingProgress: UInt64 = 0
    var effects: [Effect] = []
    private(set) var founding: ClusterFounding!

    init(_ node: NodeID, folder: UInt64, mayFound: Bool = true) {
      process = PeerIdentity(node: node, incarnation: folder, bootNumber: 1)
      var configuration = HostConfiguration(
        cluster: "test", node: node, peers: [:], peerListen: .loopback(), directory: "",
        groups: [GroupConfiguration(id: 0, members: [1, 2, 3])])
      configuration.foundingWait = .nanoseconds(100)
      configuration.mayFound = mayFound
      founding = ClusterFounding(
        configuration, stored: Identity(configuration, log: 1, incarnation: folder), isBlank: true,
        host: self, logger: quietLogger(), now: 0)
    }

    func store(_ founders: FounderFolders) { effects.append(.stored(founders.text)) }
    func joinRunningCluster() { effects.append(.joined) }
    func admit(_ peer: NodeID?) { effects.append(.admitted(peer)) }
    func disconnect(_ peer: NodeID) { effects.append(.disconnected(peer)) }
    func sendIntroductions() {}

    func tick(at time: UInt64, votes: Bool = false) {
      now = time
      if votes { votingProgress += 1 }
      founding.tick()
    }

    func refusal(of other: Founder) -> String? {
      founding.refusal(
        of: other.process.node, incarnation: other.process.incarnation, isRefusing: false)
    }
  }

  private func connect(_ a: Founder, _ b: Founder) {
    let directions = [(a, b), (b, a)]
    for (sender, receiver) in directions {
      receiver.founding.met(sender.process)
      sender.founding.linkOpened(to: receiver.process.node)
    }
    for (sender, receiver) in directions + directions {
      guard let introduction = sender.founding.takeIntroduction(for: receiver.process.node) else {
        continue
      }
      receiver.founding.hear(introduction, from: sender.process.node, reactor: 0, isMember: false)
    }
  }

  /// Two founders that have given up waiting for the third, and have voted.
  private func found(_ a: Founder, _ b: Founder) {
    connect(a, b)
    for founder in [a, b] { founder.tick(at: 100, votes: true) }
  }

  @Test("the record of folders is stored before the replicas may vote")
  func storedFirst() {
    let (first, second) = (Founder(1, folder: 10), Founder(2, folder: 20))
    connect(first, second)
    first.tick(at: 99)
    #expect(first.founding.isWaiting && first.effects == [.stored("1:10 2:20")])
    first.tick(at: 100)
    #expect(!first.founding.isWaiting && first.effects.last == .admitted(nil))
  }

  @Test("a node that may not found waits until it meets one that has voted")
  func forbidden() {
    let (first, third) = (Founder(1, folder: 10), Founder(3, folder: 30, mayFound: false))
    third.tick(at: 1_000_000)
    #expect(third.founding.isWaiting)
    found(first, Founder(2, folder: 20))
    connect(first, third)
    #expect(!third.founding.isWaiting && !third.effects.contains(.joined))
  }

  @Test("a founder with a second folder joins before its replicas are admitted")
  func wiped() throws {
    let (first, wiped) = (Founder(1, folder: 10), Founder(2, folder: 21))
    found(first, Founder(2, folder: 20))
    connect(first, wiped)
    let joined = try #require(wiped.effects.firstIndex(of: .joined))
    #expect(try joined < #require(wiped.effects.firstIndex(of: .admitted(nil))))
  }

  @Test("a peer of a second founding is disconnected and refused, and nothing is stored")
  func foundedTwice() {
    let (first, third) = (Founder(1, folder: 10), Founder(3, folder: 30))
    found(first, Founder(2, folder: 20))
    found(third, Founder(2, folder: 21))
    first.effects = []
    connect(first, third)
    #expect(first.effects == [.disconnected(3)])
    #expect(first.refusal(of: third)?.contains("after node 2 had lost its data folder") == true)
  }
}
