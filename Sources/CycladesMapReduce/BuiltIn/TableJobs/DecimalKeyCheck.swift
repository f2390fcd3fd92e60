/// Refuses keys such as 1.1 and 1.10, which may be two versions or one number. 1 and 1.0 are one.
final class DecimalKeyCheck {
  private let names: [String]
  private let group: PackedFields
  private var previous: [UInt8] = []

  init?(_ plan: GroupPlan) {
    names = plan.guessedDecimals
    guard !names.isEmpty else { return nil }
    group = PackedFields(plan.groupFields)
  }

  /// Takes the keys of a reducer's pairs in order.
  func check(_ key: RawSpan) throws {
    let length = group.length(in: key)
    // Pairs that list values have another tag, and no spellings.
    guard key.byte(length) == 0, !key.equals(previous) else { return }
    let next = key.copied()
    defer { previous = next }
    guard previous.starts(with: next[..<length]) else { return }
    for (name, (old, new)) in zip(names, zip(spellings(previous), spellings(next))) where old != new
    {
      guard BigDecimal(Array(old.utf8))?.trimmed.scale ?? 0 > 0 else { continue }
      throw MapReduceError(
        .usage,
        "column \(name.utf8.excerpt()) has the keys \(old) and \(new), which are one number; "
          + "choose with --type '\(name)=text' or --type '\(name)=number'")
    }
  }

  /// They are the last fields, and each ends with a byte of 0 or 1.
  private func spellings(_ key: [UInt8]) -> [String] {
    key.dropLast().split(omittingEmptySubsequences: false) { $0 <= 1 }.suffix(names.count).map(
      \.text)
  }
}
