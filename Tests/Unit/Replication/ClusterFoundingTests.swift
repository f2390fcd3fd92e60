import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Founding, without a host")
struct ClusterFoundingTests {
  /// A founder's process, which records what it is told to do.
  private final class Founder: FoundingHost {
    enum Effect: Equatable {
      case stored(String)
      case joined
      case admitted(NodeID?)
      case disconnected(NodeID)
    }

    let process: PeerIdentity
    let isEstablished = false
    var now: UInt64 = 0
    var votingProgress: UInt64 = 0
    var effects: [Effect] = []
    var rejections: [NodeID: UInt64] = [:]
    /// What its data folder has.
    var stored: Identity
    private(set) var founding: ClusterFounding!

    /// - Parameter earlier: The folder of its last run.
    init(
      _ node: NodeID, folder: UInt64, of count: UInt32 = 3, mayFound: Bool = true,
      wait: Duration? = .nanoseconds(100), earlier: Identity? = nil, isBlank: Bool = true
    ) {
      var configuration = HostConfiguration(
        cluster: "test", node: node, peers: [:], peerListen: .loopback(), directory: "",
        groups: [GroupConfiguration(id: 0, members: (1...count).map { NodeID($0) })])
      configuration.foundingWait = wait
      configuration.mayFound = mayFound
      stored = earlier ?? Identity(configuration, log: 1, incarnation: folder)
      stored.bootNumber += 1
      process = PeerIdentity(node: node, incarnation: folder, bootNumber: stored.bootNumber)
      founding = ClusterFounding(
        configuration, stored: stored, isBlank: isBlank, host: self, logger: quietLogger(), now: 0)
      stored.founderFolders = founding.founders
      founding.start()
    }

    func store(_ founders: FounderFolders) {
      stored.founderFolders = founders
      effects.append(.stored(founders.text))
    }

    func note(awaitsFounding: Bool) { stored.awaitsFounding = awaitsFounding }
    func lastRejection(by peer: NodeID) -> UInt64? { rejections[peer] }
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

    func acceptHello(of other: Founder) {
      let peer = other.process
      stored.peers[peer.node] = stored.peers[peer.node] ?? peer.incarnation
      founding.met(peer)
    }

    /// Takes another's hello and introduction. Nothing goes the other way.
    func hear(_ other: Founder) {
      acceptHello(of: other)
      other.founding.linkOpened(to: process.node)
      let introduction = other.founding.takeIntroduction(for: process.node)!
      founding.hear(
        introduction, from: other.process.node, reactor: 0,
        isMember: false)
    }
  }

  private func connect(_ a: Founder, _ b: Founder) {
    for _ in 0..<2 {
      b.hear(a)
      a.hear(b)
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

  @Test("without a founding wait, only a founder's own introduction ends the wait for it")
  func allFounders() {
    let (first, second) = (Founder(1, folder: 10, wait: nil), Founder(2, folder: 20, wait: nil))
    let third = Founder(3, folder: 30, wait: nil)
    connect(second, third)
    connect(first, second)
    first.acceptHello(of: third)
    first.tick(at: 1 << 62)
    #expect(first.founding.waitExplanation?.contains("nodes [3]") == true)
    first.hear(third)
    #expect(!first.founding.isWaiting)
  }

  @Test("a restart does not end the wait, also with a restored folder", arguments: [false, true])
  func restart(isBlank: Bool) {
    let first = Founder(1, folder: 10, wait: nil, isBlank: isBlank)
    let second = Founder(2, folder: 20, wait: nil, isBlank: isBlank)
    connect(first, second)
    let again = Founder(1, folder: 10, wait: nil, earlier: first.stored, isBlank: isBlank)
    connect(again, second)
    #expect(again.founding.isWaiting && second.founding.isWaiting)
    #expect(Identity(text: again.stored.text) == again.stored)
  }

  @Test("a founding wait does not end while the missing founder rejects the node")
  func rejected() {
    let first = Founder(1, folder: 10)
    connect(first, Founder(2, folder: 20))
    first.rejections[3] = 50
    first.tick(at: 1_000_000_000)
    #expect(first.founding.waitExplanation?.contains("node 3, with which the handshake") == true)
    first.tick(at: 3_000_000_000)
    #expect(!first.founding.isWaiting)
  }

  /// Founders that hear each other in any order, crash, and lose their folders.
  private struct Founders {
    private var random: SplitMix
    private var founders: [Founder] = []
    /// By founder, the cluster whose data its folder has.
    private var clusters: [Int?]
    private var folderCount: UInt64 = 0
    private(set) var foundings = 0
    private(set) var isForked = false

    init(seed: UInt64, count: Int) {
      random = SplitMix(seed: seed)
      clusters = Array(repeating: nil, count: count)
      for index in 0..<count { founders.append(start(index, earlier: nil)) }
    }

    private mutating func start(_ index: Int, earlier: Identity?) -> Founder {
      folderCount += 1
      return Founder(
        NodeID(UInt32(index + 1)), folder: earlier?.incarnation ?? folderCount,
        of: UInt32(clusters.count), wait: nil, earlier: earlier, isBlank: clusters[index] == nil)
    }

    mutating func step(losesFolders: Bool) {
      let order = founders.indices.shuffled(using: &random)
      let index = order[0]
      switch random.next() % UInt64(10 * founders.count) {
      case 0: founders[index] = start(index, earlier: founders[index].stored)
      case 1 where losesFolders:
        clusters[index] = nil
        founders[index] = start(index, earlier: nil)
      case 2...4: vote(Array(order.prefix(founders.count / 2 + 1)))
      case 5: founders[index].acceptHello(of: founders[order[1]])
      default: founders[index].hear(founders[order[1]])
      }
      founders[index].tick(at: founders[index].now + 1_000_000_000)
    }

    /// A majority decides something, if all of it may vote. Introductions precede the votes.
    mutating func vote(_ quorum: [Int]) {
      introduce(quorum)
      let voters = quorum.map { founders[$0] }
      let mayVote = voters.allSatisfy { voter in
        !voter.founding.isWaiting && !voter.effects.contains(.joined)
          && !voters.contains { voter.founding.ignores($0.process.node) }
      }
      guard mayVote else { return }
      let known = quorum.compactMap { clusters[$0] }.first
      if known == nil {
        isForked = isForked || clusters.contains { $0 != nil }
        foundings += 1
      }
      for index in quorum {
        clusters[index] = known ?? foundings
        founders[index].tick(at: founders[index].now, votes: true)
      }
    }

    func introduce(_ indices: [Int]) {
      for receiver in indices + indices {
        for sender in indices where sender != receiver { founders[receiver].hear(founders[sender]) }
      }
    }

    var isAnyWaiting: Bool { founders.contains(where: \.founding.isWaiting) }
  }

  @Test("no second cluster is founded while a folder of the first is left", arguments: [3, 5])
  func foundedOnce(count: Int) {
    var foundings = 0
    for seed: UInt64 in 1...(count == 3 ? 200 : 20) {
      var world = Founders(seed: seed, count: count)
      for _ in 0..<20 * count { world.step(losesFolders: true) }
      #expect(!world.isForked, "seed \(seed)")
      foundings += world.foundings
    }
    #expect(foundings > 5)
  }

  @Test("founders that crash at any point found their cluster once all have met")
  func neverStuck() {
    for seed: UInt64 in 1...100 {
      var world = Founders(seed: seed, count: 3)
      for _ in 0..<seed { world.step(losesFolders: false) }
      world.introduce([0, 1, 2])
      world.vote([0, 1, 2])
      #expect(!world.isAnyWaiting && world.foundings == 1, "seed \(seed)")
    }
  }
}
