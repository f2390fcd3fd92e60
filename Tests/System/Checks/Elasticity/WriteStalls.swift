import CycladesTools
import FoundationEssentials
import Glibc

/// Write stalls: for each watched range of slots, the longest time between two acknowledged writes.
struct WriteStalls {
  /// In nanoseconds: for slots while they moved; and as baselines, for slots that stayed meanwhile,
  /// and for all slots before any move.
  var moved: [UInt64] = []
  var stayed: [UInt64] = []
  var before: [UInt64] = []
  /// CPU steal time during the moves.
  var stolenMilliseconds = 0

  /// CPU steal time since boot, summed over all processors; 0 if the hypervisor does not report it.
  static var stolenMilliseconds: Int {
    let text = (try? String(contentsOfFile: "/proc/stat", encoding: .utf8)) ?? ""
    let ticks = text.prefix { $0 != "\n" }.split(separator: " ").dropFirst(8).first
    return (ticks.flatMap { Int($0) } ?? 0) * 1000 / max(sysconf(Int32(_SC_CLK_TCK)), 1)
  }

  mutating func append(_ other: WriteStalls) {
    moved += other.moved
    stayed += other.stayed
    before += other.before
    stolenMilliseconds += other.stolenMilliseconds
  }

  /// The 99th percentile of the moves; `nil` if there were none.
  var p99: UInt64? { Self.value(of: moved, atPercent: 99) }

  var lines: [String] {
    var table = TextTable(
      ["LONGEST SILENCE OF SLOTS", "COUNT", "MEDIAN", "P99", "MAXIMUM"], numeric: [1, 2, 3, 4])
    for (name, values) in [
      ("that moved", moved), ("that stayed", stayed), ("before any move", before),
    ] {
      let quantiles = [50, 99, 100].map { percent in
        Self.value(of: values, atPercent: percent).map { readable(nanoseconds: $0) } ?? "-"
      }
      table.append([name, values.count.grouped] + quantiles)
    }
    return table.lines
      + (stolenMilliseconds > 0
        ? ["CPU steal time: \(stolenMilliseconds.grouped) ms in total"] : [])
  }

  private static func value(of values: [UInt64], atPercent percent: Int) -> UInt64? {
    values.isEmpty ? nil : values.sorted()[(values.count * percent + 99) / 100 - 1]
  }
}
