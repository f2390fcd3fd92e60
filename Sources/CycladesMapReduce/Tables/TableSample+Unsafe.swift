internal import CCycladesColumns
internal import CCycladesRows

/// Some rows of a table, parsed into arrays to find out how it is written.
struct TableSample {
  private let padded: [UInt8]
  let byteCount: Int
  /// Whether the bytes reach the end of the file.
  let isComplete: Bool

  struct Row {
    /// The offsets of the row and of the next one.
    var start: Int
    var next: Int
    var shape: cyc_row
    var cells: [[UInt8]]
    var isComment: Bool

    var filled: Int { cells.count { !$0.isEmpty } }
    var isBlank: Bool { cells.allSatisfy(\.isEmpty) }
    var isMalformed: Bool { shape.is_malformed || shape.is_open }
  }

  /// Cuts at line ends and nowhere else.
  static let lines = cyc_csv_dialect(
    separator: .lineFeed, quotes: false, backslashes: false, trims: true)

  init(_ stream: PeekedStream) {
    padded = stream.head + repeatElement(0, count: Int(CYC_ROWS_SLACK))
    byteCount = stream.head.count
    isComplete = stream.isComplete
  }

  var bytes: ArraySlice<UInt8> { padded[..<byteCount] }

  /// Parses up to `limit` whole rows.
  func rows(from start: Int, _ dialect: cyc_csv_dialect, limit: Int) -> [Row] {
    var rows: [Row] = []
    var offset = start
    var ends = [UInt32](repeating: 0, count: 64 + Int(CYC_ROWS_SLACK))
    unsafe padded.withUnsafeBufferPointer { all in
      while offset < byteCount, rows.count < limit {
        let text = unsafe all.baseAddress.unsafelyUnwrapped + offset
        let room = ends.count - Int(CYC_ROWS_SLACK)
        let shape = unsafe cyc_csv_row(
          text, UInt32(byteCount - offset), dialect, &ends, UInt32(room))
        guard shape.is_terminated || isComplete else { break }
        let count = min(Int(shape.fields), TableLimit.fields + 1)
        if count > room {
          ends += repeatElement(0, count: count - room)
          continue
        }
        let cells = (0..<UInt32(count)).map { field in
          var (cell, field) = unsafe (cyc_cell(), field)
          unsafe cyc_csv_cells(text, ends, dialect, &field, 1, &cell)
          return unsafe cell.copied(dialect)
        }
        rows.append(
          Row(
            start: offset, next: offset + Int(shape.next), shape: shape, cells: cells,
            isComment: padded[offset] == UInt8(ascii: "#")))
        offset += Int(shape.next)
      }
    }
    return rows
  }

  /// The members of a line of JSON; nil if it is not an object.
  static func members(of line: [UInt8]) -> [(name: String, value: [UInt8])]? {
    unsafe line.withUnsafeBufferPointer { text in
      let count = unsafe Int(cyc_json_members(text.baseAddress, UInt32(text.count), nil, 0))
      guard (0...TableLimit.fields).contains(count) else { return nil }
      var cells = unsafe [cyc_cell](repeating: cyc_cell(), count: 2 * count)
      unsafe cyc_json_members(text.baseAddress, UInt32(text.count), &cells, UInt32(count))
      return (0..<count).map {
        unsafe (cells[2 * $0].copied(nil).text, cells[2 * $0 + 1].copied(nil))
      }
    }
  }

  /// The offset of the first such line.
  var lineThatIsNotUTF8: Int? {
    let end = isComplete ? byteCount : bytes.lastIndex { $0 < 128 } ?? 0
    guard unsafe cyc_cell_flags(padded, UInt32(end)) & CYC_CELL_INVALID != 0 else { return nil }
    return bytes[..<end].split(separator: .lineFeed).first {
      String(validating: $0, as: UTF8.self) == nil
    }?.startIndex
  }
}

extension cyc_cell {
  /// Writes the content without its escapes, which are JSON's if `dialect` is nil.
  func unescape(_ dialect: cyc_csv_dialect?, to out: UnsafeMutablePointer<UInt8>?) -> Int {
    guard let dialect else { return unsafe Int(cyc_json_unescape(self, out)) }
    return unsafe Int(cyc_csv_unescape(self, dialect, out))
  }

  func copied(_ dialect: cyc_csv_dialect?) -> [UInt8] {
    guard unsafe flags & CYC_CELL_ESCAPED != 0 else {
      return unsafe [UInt8](UnsafeBufferPointer(start: bytes, count: Int(length)))
    }
    return unsafe [UInt8](unsafeUninitializedCapacity: Int(length)) {
      $1 = unsafe unescape(dialect, to: $0.baseAddress)
    }
  }
}
