internal import CCycladesColumns
internal import CCycladesRows

/// Puts the members of JSON objects into cells. An absent key is null, and `a.b` is the member `b`
/// of the object at `a`.
@safe final class JSONColumns {
  private var keys: ColumnNames
  /// The index in `keys` of each cell's name.
  private var places: [(cell: Int, key: Int)] = []
  /// The keys that must not be arrays.
  private var objects: Set<Int> = []
  private var children: [Int: JSONColumns] = [:]
  /// The wanted names below each key, whose readers are made when an object needs them.
  private var paths: [(key: Int, names: [(cell: Int, name: String)])] = []
  /// Called with the keys that differ from the previous object's, and whether they are known.
  private let notice: (String, Bool) throws -> Void
  /// The keys that the job reads, as it spells them.
  private var spellings: [Int: String] = [:]
  /// Whether the job may need a key that another spelling displaces.
  private var needs: (String) -> Bool = { _ in false }
  private let survey: TableSurvey?
  private let prefix: String
  private let members = UnsafeMutablePointer<cyc_cell>.allocate(capacity: 2 * TableLimit.fields)
  private let values: UnsafeMutableBufferPointer<cyc_cell>
  /// The keys of the previous object, which the next one usually repeats.
  private var recent: [(name: [UInt8], column: Int?)] = []
  /// The keys of the object with the most so far, for `addOrdinaryRows`.
  private var usual: UsualKeys?
  /// Whether a key is the column of a Swift property, whatever its blanks, hyphens and underscores.
  private var matchesProperties = false

  convenience init(_ row: TableRow, survey: TableSurvey?) {
    let request = row.request
    self.init(Array(zip(0..., row.names)), known: row.layout.names, prefix: "", survey) {
      name, isKnown in
      survey?.found(key: name)
      // A job that writes all columns would lose the key.
      if !isKnown, survey == nil, request.extra == .all {
        throw request.unexpected(name, in: "the object")
      }
    }
    let words = request.terms.joined().flatMap {
      [$0.text[...]] + $0.text.split(whereSeparator: " .,:()*/+-".contains)
    }
    needs = { request.extra == .all || words.contains($0[...]) }
    matchesProperties = request.extra == .own
  }

  private init(
    _ wanted: [(cell: Int, name: String)], known: ColumnNames, prefix: String,
    _ survey: TableSurvey?,
    notice: @escaping (String, Bool) throws -> Void
  ) {
    var keys = known
    var spellings: [Int: String] = [:]
    let names = Set(wanted.map(\.name))
    func index(of name: String) -> Int {
      // A table with both `id` and `ID` keeps them apart in a file that begins with only one.
      let match = keys.index(of: name).map { keys.all[$0] }
      if match.map({ $0 != name && names.contains($0) && names.contains(name) }) ?? true {
        keys.append(name)
      }
      let index = keys.index(of: name) ?? 0
      spellings[index] = name
      return index
    }
    var below: [Int: [(cell: Int, name: String)]] = [:]
    for (cell, name) in wanted {
      places.append((cell, index(of: name)))
      for dot in name.indices where name[dot] == "." {
        // Some objects may have the name as one key.
        guard known.index(of: name) == nil || known.index(of: String(name[..<dot])) != nil else {
          continue
        }
        if known.index(of: name) == nil { objects.insert(index(of: String(name[..<dot]))) }
        below[index(of: String(name[..<dot])), default: []].append(
          (cell, String(name[dot...].dropFirst())))
      }
    }
    self.spellings = spellings
    paths = below.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    (self.keys, self.prefix, self.survey, self.notice) = (keys, prefix, survey, notice)
    unsafe values = .allocate(capacity: keys.all.count)
  }

  deinit {
    unsafe members.deallocate()
    unsafe values.deallocate()
  }

  /// Like `cyc_csv_cells`.
  func select(
    _ text: UnsafePointer<UInt8>, _ length: UInt32, into cells: UnsafeMutableBufferPointer<cyc_cell>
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
    unsafe values.initialize(repeating: cyc_cell(bytes: text, length: 0, flags: CYC_CELL_JSON))
    var contested: [Int] = []
    for index in 0..<count {
      guard let column = try column(ofMember: index) else { continue }
      if unsafe values[column].bytes != text, !contested.contains(column) {
        contested.append(column)
      }
      unsafe values[column] = members[2 * index + 1]
    }
    for column in contested { try chooseMember(for: column, among: count) }
    if prefix.isEmpty, paths.isEmpty, contested.isEmpty, count > usual?.count ?? 0 {
      usual = UsualKeys(recent.prefix(count), places: places)
    }
    var flags: UInt32 = 0
    for (cell, key) in places where unsafe prefix.isEmpty || cells[cell].length == 0 {
      unsafe cells[cell] = values[key]
      unsafe flags |= values[key].flags
    }
    for (key, names) in paths {
      let value = unsafe values[key]
      guard unsafe value.flags & CYC_CELL_JSON != 0, unsafe value.length > 0 else { continue }
      guard unsafe value.bytes[0] == UInt8(ascii: "{") else {
        guard unsafe value.bytes[0] == UInt8(ascii: "["), objects.contains(key) else { continue }
        throw MapReduceError(
          .job, "\((prefix + keys.all[key]).utf8.excerpt()) is an array, not an object")
      }
      flags |= try unsafe child(at: key, names).select(value.bytes, value.length, into: cells)
    }
    return flags
  }

  /// Like `RowParser.addOrdinaryRows`.
  func addOrdinaryRows(from next: inout cyc_row_place, stop: Int, to batch: TableBatch) {
    guard let usual else { return }
    let count = batch.rows.count
    var table = unsafe cyc_json_table(
      keys: usual.keys, key_count: UInt32(usual.count), width: UInt32(batch.width))
    batch.rows.count += unsafe Int(
      cyc_json_rows(
        &table, batch.window, UInt32(stop), &next, UInt32(batch.capacity - count),
        batch.cells + count * batch.width, batch.places + count))
  }

  /// Of keys such as `id` and `ID` in one object, takes the one that is spelled as the column is.
  private func chooseMember(for column: Int, among count: Int) throws {
    guard let spelling = spellings[column] else { return }
    let rivals = (0..<count).filter { recent[$0].column == column }
    let names = rivals.map { unsafe members[2 * $0].copied(nil).text }
    guard let other = names.first(where: { $0 != names[0] }) else { return }
    guard let exact = names.lastIndex(of: spelling),
      !names.contains(where: { $0 != spelling && needs($0) })
    else {
      throw MapReduceError(
        .input,
        "the object has both \((prefix + names[0]).utf8.excerpt()) and "
          + "\((prefix + other).utf8.excerpt()), which other rows treat as one column; rename one")
    }
    unsafe values[column] = members[2 * rivals[exact] + 1]
  }

  private func child(at key: Int, _ names: [(cell: Int, name: String)]) -> JSONColumns {
    if let child = children[key] { return child }
    let path = prefix + keys.all[key] + "."
    let child = JSONColumns(names, known: ColumnNames([]), prefix: path, survey) { [survey] in
      if $1 { survey?.found(path: path + $0) }
    }
    children[key] = child
    return child
  }

  private func column(ofMember index: Int) throws -> Int? {
    let key = unsafe members[2 * index]
    let raw = unsafe UnsafeBufferPointer(start: key.bytes, count: Int(key.length))
    if index < recent.count, unsafe recent[index].name.elementsEqual(raw) {
      return recent[index].column
    }
    let name = unsafe key.copied(nil).text
    var column = keys.index(of: name)
    if matchesProperties, column.flatMap({ spellings[$0] }) == nil {
      let letters = ColumnNames.letters(name)
      column = spellings.filter { ColumnNames.letters($1) == letters }.keys.min() ?? column
    }
    try notice(name, column != nil)
    if index == recent.count { recent.append(([], nil)) }
    recent[index] = unsafe (Array(raw), column)
    return column
  }
}

/// The keys of an object, as the C loop wants them.
@safe private final class UsualKeys {
  let keys: UnsafeMutablePointer<cyc_json_key>
  let count: Int

  /// Nil if a key has several cells.
  init?(_ members: ArraySlice<(name: [UInt8], column: Int?)>, places: [(cell: Int, key: Int)]) {
    let cells = Dictionary(places.map { ($0.key, $0.cell) }) { first, _ in first }
    guard cells.count == places.count else { return nil }
    count = members.count
    unsafe keys = .allocate(capacity: count)
    for (index, (name, column)) in members.enumerated() {
      let copy = UnsafeMutablePointer<UInt8>.allocate(capacity: name.count)
      unsafe copy.initialize(from: name, count: name.count)
      unsafe keys[index] = cyc_json_key(
        name: copy, length: UInt32(name.count), cell: Int32(column.flatMap { cells[$0] } ?? -1))
    }
  }

  deinit {
    for index in 0..<count { unsafe keys[index].name.deallocate() }
    unsafe keys.deallocate()
  }
}
