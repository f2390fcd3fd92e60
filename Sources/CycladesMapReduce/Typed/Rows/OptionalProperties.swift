/// Notes where a file has and lacks the columns of optional properties; see `Finding`.
final class OptionalProperties {
  private let row: TableRow
  private var isFound: [String: Bool] = [:]

  /// A type may take its keys from the data, and a finding is sent to the coordinator.
  private static let countMax = 256

  init(_ row: TableRow) { self.row = row }

  private func mayBeAbsent(_ name: String) -> Bool {
    row.options.absentProperties.contains { ColumnNames.letters($0) == ColumnNames.letters(name) }
  }

  /// JSON leaves out what is nil, so only a key that nothing reads suggests another name.
  func note(property: String, isPresent: Bool) {
    guard !mayBeAbsent(property) else { return }
    let all = row.layout.names.all
    let read = Set((row.request.properties ?? []).compactMap(row.layout.names.name(ofProperty:)))
    let unread = all.indices.filter { !read.contains(all[$0]) && !row.layout.members.contains($0) }
      .prefix(Self.countMax).map { all[$0] }
    row.note(
      isPresent
        ? .present(property: property, beside: unread.count < Self.countMax ? unread : nil)
        : .absent(
          property: property, file: row.file, unread: unread,
          isFault: !row.layout.isJSON || !unread.isEmpty))
  }

  /// The same for a member of a nested value.
  @inline(__always) func note(member name: String, isPresent: Bool, unread: () -> [String]) {
    let known = isFound[name]
    if known == true || known == isPresent { return }
    guard known != nil || isFound.count < Self.countMax else { return }
    isFound[name] = isPresent
    guard !mayBeAbsent(name) else { return }
    if isPresent { return row.note(.present(property: name, beside: nil)) }
    let others = Array(unread().prefix(Self.countMax))
    if !others.isEmpty {
      row.note(.absent(property: name, file: row.file, unread: others, isFault: true))
    }
  }
}
