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

  @Test(arguments: [("1", "-1", "0"), ("-1", "1", "-0")])
  func theMaximumOfSignedZerosIsTheFirst(first: String, second: String, expected: String) {
    let call = Harness(clusterVersion: .v7)
    _ = call("ZADD", "a", "0", "m")
    _ = call("ZADD", "b", "0", "m")
    let reply = call(
      "ZUNION", "2", "a", "b", "WEIGHTS", first, second, "AGGREGATE", "MAX", "WITHSCORES")
    #expect(reply == "*2\r\n$1\r\nm\r\n$\(expected.count)\r\n\(expected)\r\n")
  }
}
