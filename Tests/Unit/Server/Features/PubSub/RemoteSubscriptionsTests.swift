import CycladesReplication
import CycladesPaxos
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Who listens through other nodes")
  struct RemoteSubscriptionsTests {
    /// Nodes that tell each other who listens, over links that may lose what they say.
    private struct Nodes {
      var remotes: [RemoteSubscriptions]
      var subscriptions: [Subscriptions]
      var now = Instant(nanoseconds: 1)
      var random: SplitMix
      /// How many of ten notices get lost.
      var loss = 0
      /// A node that is stopped hears nothing and says nothing.
      var stopped: Int?
      /// Who was told all that another one's clients listen to.
      var informed: [Int] = []

      init(_ count: Int, _ random: SplitMix) {
        self.random = random
        remotes = (0..<count).map {
          RemoteSubscriptions(NodeID(UInt32($0 + 1)), reactor: 0, now: Instant(nanoseconds: 1))
        }
        subscriptions = remotes.map { _ in Subscriptions() }
      }

      mutating func tell(_ notice: [UInt8], from sender: Int, to receiver: NodeID? = nil) {
        var answers: [(Int, [UInt8], NodeID?)] = []
        for node in remotes.indices
        where node != sender && node != stopped
          && NodeID(UInt32(node + 1)) == receiver ?? NodeID(UInt32(node + 1))
        {
          if Int.random(in: 0..<10, using: &random) < loss { continue }
          if notice[1] == 2 { informed.append(node) }
          remotes[node].receive(
            notice.rawSpan, from: NodeID(UInt32(sender + 1)), now: now, subscriptions[node]
          ) { answers.append((node, $0, $1)) }
        }
        for (node, answer, receiver) in answers { tell(answer, from: node, to: receiver) }
      }

      mutating func change(_ node: Int, _ name: [UInt8], _ client: ConnectionID, begins: Bool) {
        if begins {
          subscriptions[node].add(.channel, name, client)
        } else {
          subscriptions[node].remove(.channel, name, client)
        }
        tell(remotes[node].change(.channel, name, begins: begins), from: node)
      }

      mutating func pass(seconds: Int) {
        for _ in 0..<seconds {
          now = now + .seconds(1)
          for node in remotes.indices where node != stopped {
            if let notice = remotes[node].tick(now: now) { tell(notice, from: node) }
          }
        }
      }

      func total(_ node: Int, _ name: [UInt8]) -> Int {
        subscriptions[node].count(.channel, name) + remotes[node].count(.channel, name)
      }
    }

    @Test("a peer that has come to the last number there is does no harm")
    func lastNumber() {
      var remote = RemoteSubscriptions(NodeID(1), reactor: 0, now: Instant(nanoseconds: 1))
      let number = [UInt8](repeating: 0xff, count: 8)
      for notice in [[0x4c, 2, 0] + number, [0x4c, 0, 0] + number + [1, 0, 65]] {
        remote.receive(
          notice.rawSpan, from: NodeID(2), now: Instant(nanoseconds: 2), Subscriptions()
        ) { _, _ in }
      }
      #expect(remote.count(.channel, [65]) == 0)
    }

    @Test("only who has missed something is told all")
    func informed() {
      var nodes = Nodes(3, SplitMix(seed: 1))
      for name in 0..<100 as Range<UInt8> {
        nodes.change(0, [name], ConnectionID(rawValue: 1), begins: true)
      }
      nodes.pass(seconds: 1)
      #expect(Set(nodes.informed) == [1, 2])
      nodes.informed = []
      nodes.remotes[1] = RemoteSubscriptions(NodeID(2), reactor: 0, now: nodes.now)
      nodes.pass(seconds: 2)
      #expect(nodes.informed == [1])
      for name in 0..<100 as Range<UInt8> {
        for node in 0..<3 { #expect(nodes.total(node, [name]) == 1) }
      }
    }

    @Test(
      "whatever gets lost, all nodes know it a moment later",
      arguments: 1...20 as ClosedRange<UInt64>)
    func agree(seed: UInt64) {
      var nodes = Nodes(3, SplitMix(seed: seed))
      var listening: Set<[UInt64]> = []
      let names = (0..<5).map { [UInt8(65 + $0)] }
      for step in 0..<300 {
        nodes.loss = step < 250 ? Int(seed) % 10 : 0
        let (node, name, client) = (
          Int.random(in: 0..<3, using: &nodes.random), Int.random(in: 0..<5, using: &nodes.random),
          UInt64.random(in: 1...4, using: &nodes.random)
        )
        let key = [UInt64(node), UInt64(name), client]
        let begins = listening.insert(key).inserted
        if !begins { listening.remove(key) }
        nodes.change(node, names[name], ConnectionID(rawValue: client), begins: begins)
        if step % 50 == 0 { nodes.pass(seconds: 1) }
      }
      nodes.pass(seconds: 2)
      for (index, name) in names.enumerated() {
        let expected = listening.count { $0[1] == UInt64(index) }
        for node in 0..<3 { #expect(nodes.total(node, name) == expected) }
      }
      nodes.stopped = 2
      nodes.pass(seconds: 5)
      for (index, name) in names.enumerated() {
        let expected = listening.count { $0[1] == UInt64(index) && $0[0] != 2 }
        for node in 0..<2 { #expect(nodes.total(node, name) == expected) }
      }
    }
  }
}
