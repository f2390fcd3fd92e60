import Foundation

/// For how long clients heard nothing of some slots: the longest time between two acknowledged writes, once for each
/// range of slots that was watched.
struct Silences {
  /// In nanoseconds: of those that moved, while they did; and to compare with, of those that stayed meanwhile, and of
  /// all before anything moved.
  var moved: [UInt64] = []
  var stayed: [UInt64] = []
  var before: [UInt64] = []
  /// How long the host of this virtual machine had its processors do something else during the moves.
  var stolenMilliseconds = 0

  /// That time since the machine was started, for all processors together; 0 where the host does not tell.
  static var stolenMilliseconds: Int {
    let text = (try? String(contentsOfFile: "/proc/stat", encoding: .utf8)) ?? ""
    let ticks = text.prefix { $0 != "\n" }.split(separator: " ").dropFirst(8).first
    return (ticks.flatMap { Int($0) } ?? 0) * 1000 / max(sysconf(Int32(_SC_CLK_TCK)), 1)
  }

  mutating func append(_ other: Silences) {
    moved += other.moved
    stayed += other.stayed
    before += other.before
    stolenMilliseconds += other.stolenMilliseconds
  }

  /// What 99 % of the moves did not exceed; `nil` when there was none.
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
        ? ["the host took processors away for \(stolenMilliseconds.grouped) ms in all"] : [])
  }

  private static func value(of values: [UInt64], atPercent percent: Int) -> UInt64? {
    values.isEmpty ? nil : values.sorted()[(values.count * percent + 99) / 100 - 1]
  }
}
