import CycladesPaxos
import CycladesTransport

/// Tells what time it is: by this node's own clock as long as those of most nodes agree, and else by theirs.
///
/// A leader's time ends keys on all nodes. One machine whose clock is ahead, say after a start with its hardware clock
/// in local time, must not end what was to last for hours. So a node tells its clock with every sign of life, and first
/// of all on a connection: whoever is elected has heard those of its voters by then.
struct ClusterClock {
  /// What a clock said, and when. It is taken to go on as this host's steady clock does.
  private struct Reading {
    /// By how much it was ahead of the steady clock, in milliseconds.
    var lead: Int64
    var heardAt: Instant
  }

  private let own: NodeID
  private var readings: [NodeID: Reading] = [:]
  /// The middle one of all leads. Of an even number it is the lower one of two: what lasts too long does less harm
  /// than what ends too early. If that was the wrong one, lifetimes that began by it are cut short when more are heard.
  private var middle: Int64?
  /// Since when this node's own clock has been wrong.
  private var wrongSince: Instant?

  /// Clocks that differ by no more than that agree, in milliseconds: what they say takes a while on its way.
  private static let tolerance: Int64 = 1000
  /// Nobody's steady clock is so good that a reading could be older.
  private static let validity = Duration.seconds(3600)
  /// A word that comes late makes a clock look wrong for a moment.
  private static let patience = Duration.seconds(10)
  /// Later times, in milliseconds since 1970, are no times: some 9,000 years.
  private static let limit: UInt64 = 1 << 48

  init(of node: NodeID) { own = node }

  /// The time, in milliseconds since 1970, when this node's own clock says `wall`.
  func time(_ wall: UInt64, at now: Instant) -> UInt64 {
    guard let middle else { return wall }
    let most = UInt64(clamping: middle + Self.milliseconds(now))
    return max(most, wall) - min(most, wall) <= Self.tolerance ? wall : most
  }

  /// Hears what a node's clock says, in milliseconds since 1970; this node's own has to be heard again and again.
  mutating func hear(_ wall: UInt64, from node: NodeID, at now: Instant) {
    guard wall > 0, wall < Self.limit else { return }
    let lead = Int64(wall) - Self.milliseconds(now)
    let known = readings.updateValue(Reading(lead: lead, heardAt: now), forKey: node)?.lead
    if node == own || known.map({ abs($0 - lead) > Self.tolerance }) ?? true { settle(now) }
  }

  /// By how many seconds clocks are ahead of the time, of those nodes where they are wrong; or behind, below zero.
  var errors: [NodeID: Int] {
    guard let middle else { return [:] }
    return readings.mapValues { $0.lead - middle }.filter { abs($0.value) > Self.tolerance }
      .mapValues { Int($0 / 1000) }
  }

  /// By how many seconds this node's own clock is ahead, when it has been wrong for long enough to say so.
  func lastingError(at now: Instant) -> Int? {
    wrongSince.flatMap { now - $0 >= Self.patience ? errors[own] : nil }
  }

  private mutating func settle(_ now: Instant) {
    for (node, reading) in readings where now - reading.heardAt > Self.validity {
      readings[node] = nil
    }
    let leads = readings.values.map(\.lead).sorted()
    let middle = leads[(leads.count - 1) / 2]
    self.middle = middle
    let isWrong = readings[own].map { abs($0.lead - middle) > Self.tolerance } ?? false
    wrongSince = isWrong ? wrongSince ?? now : nil
  }

  private static func milliseconds(_ now: Instant) -> Int64 { Int64(now.nanoseconds / 1_000_000) }
}
