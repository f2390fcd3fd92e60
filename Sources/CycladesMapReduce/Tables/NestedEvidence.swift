internal import CCycladesColumns
internal import CCycladesRows

/// What the dates in nested values prove about the order of day and month, for a survey.
final class NestedEvidence {
  private var found: [String: Evidence] = [:]

  /// An object may take its keys from the data.
  static let pathsMax = 256

  /// Where a `TableProfile` has a member, apart from the columns.
  static func key(_ path: String) -> String { "\0" + ColumnNames.letters(path) }

  /// Takes any cell. `column` is empty for a whole line.
  func add(_ cell: RawSpan, in column: String) {
    guard cell.byteCount > 10, cell.byte(0) | 0x20 == UInt8(ascii: "{") else { return }
    var (path, start) = ([column], nil as Int?)
    var last = 0..<0
    for offset in cell.byteOffsets {
      let byte = cell.byte(offset)
      if let first = start {
        guard byte == cell.byte(first - 1), cell.byte(offset - 1) != UInt8(ascii: "\\") else {
          continue
        }
        (start, last) = (nil, first..<offset)
        let order =
          last.count >= 8 && cell.byte(first).isDigit
          ? DateFormat().read(cell.extracting(last)).order : 0
        guard order != 0, found.count < Self.pathsMax else { continue }
        found[Self.key(path.joined()), default: []].formUnion(Evidence(rawValue: order))
        continue
      }
      switch Unicode.Scalar(byte) {
      case "\"", "'": start = offset + 1
      case "{": path.append("")
      case ":" where path.count > 1: path[path.count - 1] = cell.extracting(last).copied().text
      case "}" where path.count > 1: path.removeLast()
      default: break
      }
    }
  }

  func take() -> [String: Evidence] { exchange(&found, with: [:]) }
}
