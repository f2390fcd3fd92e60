/// The names of a table's columns, made unique, and their lookup.
struct ColumnNames {
  private(set) var all: [String] = []
  private var exact: [String: Int] = [:]
  private var folded: [String: [Int]] = [:]
  /// The names that the header has more than once.
  private(set) var repeated: Set<String> = []

  /// A column without a name is `column3`, and the second `id` is `id_2`.
  init(_ names: [String]) {
    let taken = Set(names)
    var copies: [String: Int] = [:]
    for (index, name) in names.enumerated() {
      let base = name.isEmpty ? "column\(index + 1)" : name
      var unique = base
      while exact[unique] != nil || (unique != name && taken.contains(unique)) {
        repeated.insert(name)
        copies[base, default: 1] += 1
        unique = "\(base)_\(copies[base, default: 1])"
      }
      append(unique)
    }
  }

  mutating func append(_ name: String) {
    exact[name] = all.count
    folded[Self.fold(name), default: []].append(all.count)
    all.append(name)
  }

  static func fold(_ name: String) -> String { name.trimmed.lowercased() }

  /// The column of a name. Letter case counts only between names that differ in nothing else.
  func index(of name: String) -> Int? {
    exact[name] ?? exact[name.trimmed]
      ?? folded[Self.fold(name)].flatMap { $0.count == 1 ? $0[0] : nil }
  }

  /// The name of a Swift property's column, whatever its blanks, hyphens, underscores and points.
  func name(ofProperty property: String) -> String? { names(ofProperty: property).first }

  /// Whether a property has no column of its own spelling, and several of others.
  func isAmbiguous(property: String) -> Bool { names(ofProperty: property).count > 1 }

  private func names(ofProperty property: String) -> [String] {
    if let index = index(of: property) { return [all[index]] }
    let (wanted, isPath) = (Self.letters(property), property.contains("."))
    let matches = all.filter { Self.letters($0) == wanted }
    // R writes a point for a blank, but `user.id` is also the member of a struct.
    let alike = matches.filter { $0.contains(".") == isPath }
    return alike.isEmpty && !isPath ? matches : alike
  }

  static func letters(_ name: String) -> String {
    name.lowercased().filter { !"_-.".contains($0) && !$0.isWhitespace }
  }

  /// The first names, for a message.
  var listed: String {
    all.prefix(100).map { $0.utf8.excerpt() }.joined(separator: ", ")
      + (all.count > 100 ? " and \(all.count - 100) more" : "")
  }
}
