/// Notes where a column comes from a `key=value` folder, and where a file's own contradicts its folder.
/// A table must not have both, because `--where` leaves out folders without opening their files.
struct FolderCheck {
  private var row: TableRow?
  /// The cells of the current file that it has itself, with the values of their folders.
  private var shadowed: [(index: Int, value: [UInt8])] = []
  private var noted: Set<String> = []

  mutating func check(_ batch: TableBatch) {
    if batch.row !== row { begin(batch.row) }
    let row = batch.row
    shadowed.removeAll { index, value in
      guard batch.types[index].map({ $0.isScalar && $0.kind != .null }) ?? true else { return true }
      var other: [UInt8]?
      batch.requireCells(index)
      batch.visit(0..<batch.rows.count) { _ in
        guard other == nil, !row[index].equals(value) else { return }
        let (own, folder) = (BigDecimal(row[index].copied()), BigDecimal(value))
        if own == nil || own?.trimmed != folder?.trimmed { other = row[index].copied() }
      }
      guard let other else { return false }
      guard noted.insert("own " + row.names[index]).inserted else { return true }
      row.note(.folderDiffers(column: row.names[index], file: row.file, value: other.excerpt()))
      return true
    }
  }

  private mutating func begin(_ next: TableRow) {
    row = next
    shadowed = []
    guard !next.request.folderColumns.isEmpty else { return }
    let folders = FolderColumns(next.file)
    for (index, name) in next.names.enumerated() {
      guard let folder = folders.names.index(of: name) else { continue }
      if next.columns[index] != nil {
        shadowed.append((index, folders.values[folder]))
      } else if noted.insert("folder " + name).inserted {
        next.note(.folderDecides(column: name, file: next.file))
      }
    }
  }
}
