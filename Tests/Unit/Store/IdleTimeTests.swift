import Testing

@testable import CycladesStore

struct IdleTimeTests {
  @Test("OBJECT IDLETIME fails from cluster version 9, and older entries keep their reply")
  func refused() {
    for (version, expected) in [(ClusterVersion.v7, ":0\r\n"), (.v9, "-ERR idle time not tracked")]
    {
      let call = Harness(clusterVersion: version)
      _ = call("SET", "k", "v")
      #expect(call("OBJECT", "IDLETIME", "k").hasPrefix(expected))
      #expect(call("OBJECT", "IDLETIME", "none") == "$-1\r\n")
      #expect(call("OBJECT", "REFCOUNT", "k") == ":1\r\n")
    }
  }
}
