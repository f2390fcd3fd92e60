internal import CycladesStateMachine

/// How a reply shows scores.
struct ScoreFormat {
  let version: RESPVersion
  /// Whether it has `0.1`, as Redis since 7.2, and not `0.10000000000000001`.
  let isShort: Bool
}

extension Shard {
  func scoreFormat(_ call: borrowing Invocation) -> ScoreFormat {
    ScoreFormat(version: call.version, isShort: clusterVersion.has(.shortScores))
  }
}

extension Reply {
  /// Appends a score as a double, or a null.
  mutating func appendScore(_ score: Double?, _ format: ScoreFormat) {
    guard let score else { return appendNull(format.version) }
    guard format.isShort else { return appendDouble(score, format.version) }
    withShortDecimal(score) { digits in
      guard format.version == .v3 else { return appendBulk(digits) }
      append(UInt8(ascii: ","))
      append(digits)
      append("\r\n")
    }
  }
}
