internal import CCycladesRows

/// Puts the members of JSON objects into columns. An absent key is null.
@safe final class JSONColumns {
  private let names: ColumnNames
  /// Whether an unknown key is an error, because the job would lose it.
  private let isClosed: Bool
  private let members = UnsafeMutablePointer<cyc_cell>.allocate(capacity: 2 * TableLimit.fields)
  private let columns: UnsafeMutableBufferPointer<cyc_cell>
  /// The keys of the previous object, which the next one usually repeats.
  private var recent: [(name: [UInt8], column: Int?)] = []

  init(_ names: ColumnNames, isClosed: Bool) {
    self.names = names
    self.isClosed = isClosed
    unsafe columns = .allocate(capacity: names.all.count)
  }

  deinit {
    unsafe members.deallocate()
    unsafe columns.deallocate()
  }

  static func unexpected(_ name: String, in place: String) -> MapReduceError {
    MapReduceError(
      .input,
      "\(place) has a column \(name.utf8.excerpt()) that the start of the input lacks; add it "
        + "there, "
        + "or choose the columns of sort and topk with --columns")
  }

  /// Like `cyc_csv_cells`.
  func select(
    _ fields: UnsafeMutableBufferPointer<UInt32>, of text: UnsafePointer<UInt8>, _ length: UInt32,
    into cells: UnsafeMutableBufferPointer<cyc_cell>
  ) throws -> UInt32 {
    let count = unsafe Int(cyc_json_members(text, length, members, UInt32(TableLimit.fields)))
    guard count >= 0 else {
      let line = unsafe [UInt8](UnsafeBufferPointer(start: text, count: Int(length)))
      throw MapReduceError(
        .job,
        "the line is not a JSON object of at most 256 levels: at byte \(-count) of "
          + "\(line.excerpt())"
      )
    }
    guard count <= TableLimit.fields else {
      throw MapReduceError(.job, "the object has more than \(TableLimit.fields) keys")
    }
    unsafe columns.initialize(repeating: cyc_cell(bytes: text, length: 0, flags: CYC_CELL_JSON))
    for index in 0..<count {
      if let column = try column(ofMember: index) {
        unsafe columns[column] = members[2 * index + 1]
      }
    }
    var flags: UInt32 = 0
    for index in cells.indices {
      unsafe cells[index] = columns[Int(fields[index])]
      unsafe flags |= cells[index].flags
    }
    return flags
  }

  private func column(ofMember index: Int) throws -> Int? {
    let key = unsafe members[2 * index]
    let raw = unsafe UnsafeBufferPointer(start: key.bytes, count: Int(key.length))
    if index < recent.count, unsafe recent[index].name.elementsEqual(raw) {
      return recent[index].column
    }
    let name = unsafe key.copied(nil).text
    let column = names.index(of: name)
    if column == nil, isClosed { throw Self.unexpected(name, in: "the object") }
    if index == recent.count { recent.append(([], nil)) }
    recent[index] = unsafe (Array(raw), column)
    return column
  }
}
