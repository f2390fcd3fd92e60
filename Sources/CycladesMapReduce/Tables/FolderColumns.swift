/// The `key=value` folders in a file's path, as Hive and Spark write them.
struct FolderColumns {
  private(set) var names = ColumnNames([])
  /// Empty for null.
  private(set) var values: [[UInt8]] = []

  /// Folders that are spelled out in `input` are left out.
  init(_ path: String, below input: String = "") {
    let given = input.split(separator: "/")
    for folder in path.split(separator: "/").dropLast() where !given.contains(folder) {
      let sides = folder.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      guard sides.count == 2, !sides[0].isEmpty else { continue }
      let name = Self.unescaped(sides[0]).text
      let value = sides[1] == "__HIVE_DEFAULT_PARTITION__" ? [] : Self.unescaped(sides[1])
      if let outer = names.index(of: name) {
        values[outer] = value
      } else {
        names.append(name)
        values.append(value)
      }
    }
  }

  private static func unescaped(_ text: Substring) -> [UInt8] {
    var (rest, bytes) = (Array(text.utf8)[...], [UInt8]())
    while let byte = rest.popFirst() {
      let digits = rest.prefix(2).text.filter(\.isHexDigit)
      let escaped = byte == UInt8(ascii: "%") && digits.count == 2 ? UInt8(digits, radix: 16) : nil
      bytes.append(escaped ?? byte)
      if escaped != nil { rest.removeFirst(2) }
    }
    return CellText.composed(bytes)
  }
}
