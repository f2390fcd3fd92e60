import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

struct ConsumerRemovalTests {
  @Test(arguments: [1, 30, 95, 100], [0, 100])
  func equalsAcknowledgingItsEntries(percent: Int, leafBytes: Int) {
    StoreShard.withLeaves(of: leafBytes) {
      let (removed, acknowledged) = (Harness(), Harness())
      var random = SeededRandom(UInt64(percent))
      let owned = Set((1...600).filter { _ in Int.random(in: 0..<100, using: &random) < percent })
      for call in [removed, acknowledged] {
        _ = call("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
        for id in 1...600 {
          _ = call("XADD", "s", "\(id)", "f", "v")
          _ = call("XREADGROUP", "GROUP", "g", owned.contains(id) ? "a" : "b", "STREAMS", "s", ">")
        }
        // The copy shares the stream's nodes, and must not change.
        _ = call("COPY", "s", "copy")
      }
      for id in owned { _ = acknowledged("XACK", "s", "g", "\(id)") }
      #expect(acknowledged("XGROUP", "DELCONSUMER", "s", "g", "a") == ":0\r\n")
      #expect(removed("XGROUP", "DELCONSUMER", "s", "g", "a") == ":\(owned.count)\r\n")
      #expect(removed.shard.digest == acknowledged.shard.digest)
      #expect(removed.shard.usedBytes == acknowledged.shard.usedBytes)
      for key in ["s", "copy"] {
        let lists = [removed, acknowledged].map { $0("XPENDING", key, "g", "-", "+", "600") }
        #expect(lists[0] == lists[1])
      }
      let left = (1...600).count { removed("XACK", "s", "g", "\($0)") == ":1\r\n" }
      #expect(left == 600 - owned.count)
    }
  }
}
