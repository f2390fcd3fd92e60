import Testing

@testable import CycladesStore

struct WeightedScoreTests {
  /// The results of version 7 are those of Valkey 9.1.
  @Test(arguments: [("SUM", "5", "5", "0"), ("MIN", "5", "0", "5"), ("MAX", "-5", "0", "-5")])
  func anInfiniteScoreOfWeightZero(aggregate: String, score: String, old: String, new: String) {
    for (version, expected) in [(ClusterVersion.v6, old), (.v7, new)] {
      let call = Harness(clusterVersion: version)
      _ = call("ZADD", "a", score, "m")
      _ = call("ZADD", "b", "inf", "m", "1", "n")
      _ = call("ZINTERSTORE", "c", "2", "a", "b", "WEIGHTS", "1", "0", "AGGREGATE", aggregate)
      #expect(call("ZSCORE", "c", "m") == "$\(expected.count)\r\n\(expected)\r\n")
    }
  }
}
