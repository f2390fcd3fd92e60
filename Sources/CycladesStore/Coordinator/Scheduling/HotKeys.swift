/// The keys for which a coordinator's transactions queue before their first attempt.
///
/// Queueing costs a round trip, so a key stays hot only while most of its transactions have to wait.
final class HotKeys {
  private var scores: [UInt64: Int] = [:]

  /// Stands for the keys of all pipelines, whose batches meet by chance.
  static let pipelines: UInt64 = 0
  /// How many keys of a transaction count.
  static let keysMax = 16
  private static let countMax = 4096
  static let scoreMax = 16

  func containsAny(of hashes: @autoclosure () -> [UInt64]) -> Bool {
    !scores.isEmpty && hashes().contains { scores[$0] != nil }
  }

  func note(_ hashes: [UInt64], change: Int) {
    if scores.count >= Self.countMax { scores = [:] }
    for hash in hashes {
      let score = min((scores[hash] ?? 0) + change, Self.scoreMax)
      scores[hash] = score > 0 ? score : nil
    }
  }
}
