internal import CycladesReplication

/// Writes rows as CSV, TSV or JSON Lines.
final class RowWriter {
  let columns: [OutputColumn]
  let isJSON: Bool
  private let separator: UInt8
  private let escapesFormulas: Bool
  /// What precedes each cell.
  private let prefixes: [[UInt8]]

  init(_ output: TableOutput, columns: [OutputColumn]) {
    let (isJSON, separator) = (
      output.isJSON, output.format == .tsv ? UInt8.tab : .comma
    )
    (self.isJSON, self.separator, escapesFormulas) = (isJSON, separator, output.escapesFormulas)
    let names = ColumnNames(columns.map(\.name)).all
    self.columns = zip(names, columns).map {
      OutputColumn(name: $0, type: $1.type, isDoubtful: $1.isDoubtful)
    }
    prefixes = names.enumerated().map { index, name in
      guard isJSON else { return index == 0 ? [] : [separator] }
      return Array(
        "\(index == 0 ? "{" : ",")\((try? JSON.encode(output.isParquet ? "" : name)) ?? ""):".utf8)
    }
  }

  func writeHeader(into text: inout ByteWriter) {
    guard !isJSON else { return }
    for index in columns.indices {
      write(index, bytes: Array(columns[index].name.utf8), into: &text)
    }
    end(&text)
  }

  /// Begins a cell whose text the caller appends, which must be a number.
  func begin(_ column: Int, _ text: inout ByteWriter) { text.append(bytes: prefixes[column]) }

  /// Writes a number, or a missing value.
  func write(_ column: Int, number: BigDecimal?, into text: inout ByteWriter) {
    write(
      column, bytes: Array((number?.description ?? "").utf8), isLiteral: number?.isFinite != false,
      into: &text)
  }

  func write(_ column: Int, bytes: [UInt8], isLiteral: Bool = false, into text: inout ByteWriter) {
    write(column, bytes.rawSpan, isLiteral: isLiteral, into: &text)
  }

  func write(
    _ column: Int, contentsOf cell: borrowing ByteWriter, isLiteral: Bool = false,
    into text: inout ByteWriter
  ) {
    write(column, cell.span, isLiteral: isLiteral, into: &text)
  }

  /// Writes a cell. A literal is JSON as it is, or empty for null.
  func write(_ column: Int, _ cell: RawSpan, isLiteral: Bool = false, into text: inout ByteWriter) {
    begin(column, &text)
    if isJSON {
      guard isLiteral else { return text.appendJSONString { $0.append(cell) } }
      return cell.isEmpty ? text.append("null") : text.append(cell)
    }
    let isFormula = escapesFormulas && Self.isFormula(cell)
    let isDoubtful = cell.ambiguousMark == .point && columns[column].isDoubtful
    guard isFormula || isDoubtful || needsQuotes(cell) else { return text.append(cell) }
    text.append(isFormula ? "\"'" : "\"")
    for index in cell.byteOffsets {
      if cell.byte(index) == .quote { text.append(UInt8.quote) }
      text.append(cell.byte(index))
    }
    text.append(UInt8.quote)
  }

  func end(_ text: inout ByteWriter) {
    if isJSON { text.append(UInt8(ascii: "}")) }
    text.append(UInt8.lineFeed)
  }

  private func needsQuotes(_ cell: RawSpan) -> Bool {
    // Readers skip an empty line.
    guard !cell.isEmpty else { return columns.count == 1 }
    if cell.byte(0).isBlank || cell.byte(cell.byteCount - 1).isBlank { return true }
    for index in cell.byteOffsets {
      switch cell.byte(index) {
      case separator, .quote, .lineFeed, .carriageReturn: return true
      case .comma where columns.count == 1: return true
      default: continue
      }
    }
    return false
  }

  /// A number with a sign is no formula.
  private static func isFormula(_ cell: RawSpan) -> Bool {
    guard let first = cell.byteOffsets.first(where: { cell.byte($0) != .space }) else {
      return false
    }
    return "=+-@\t\r\n".utf8.contains(cell.byte(first)) && !CellText.isNumber(cell.copied())
  }
}
