/// The columns of each further file, against those of the table.
extension TableRequest {
  /// The column of each of a row's cells.
  func cellNames(in layout: TableLayout) -> [String] {
    var seen: Set<String> = []
    guard extra == .own else { return (columns + extraColumns).filter { seen.insert($0).inserted } }
    var known = layout.names
    // A file's own column comes before a folder's, however they are spelled.
    let folders = folderColumns.filter { layout.names.name(ofProperty: $0) == nil }
    for name in folders where known.index(of: name) == nil { known.append(name) }
    var names = (properties ?? []).indices.compactMap { column(ofProperty: $0, in: known, layout) }
    if layout.isJSON {
      // Other keys come from the whole line.
      names += folders
    } else if properties == nil || profile.isComplete {
      names += known.all.filter {
        layout.names.index(of: $0).flatMap { layout.stored?[$0].kind } != .unsupported
      }
    }
    return names.filter { seen.insert($0).inserted }
  }

  /// The column of a typed row's property among these names. In JSON it may come with a later row.
  func column(ofProperty index: Int, in names: ColumnNames, _ layout: TableLayout) -> String? {
    let property = properties?[index] ?? ""
    let position = layout.hasNames ? nil : positions.map { "column\($0[index] + 1)" }
    let name = names.name(ofProperty: position ?? property)
    guard layout.isJSON else { return name }
    return name.flatMap { properties?.contains($0) == true ? nil : $0 } ?? property
  }

  /// The index of each column in a file. Nil for a folder, and where JSON or Parquet lacks it.
  func locate(_ names: [String], in layout: TableLayout, of file: String) throws -> [Int?] {
    try names.map { name in
      guard let index = layout.names.index(of: name) else {
        if layout.dialect == nil || folderColumns.contains(name) { return nil }
        throw layout.noColumn(name, in: file)
      }
      guard layout.stored?[index].kind != .unsupported else {
        throw layout.noColumn(name, in: file)
      }
      // A name that the first file repeats too was chosen by its number, or with all columns.
      if layout.names.repeated.contains(layout.names.all[index]), !repeatedNames.contains(name),
        extra != .own
      {
        throw MapReduceError(
          .input, "input '\(file)' has several columns \(name.utf8.excerpt()); rename all but one")
      }
      return index
    }
  }

  func unexpected(_ name: String, in place: String, mayResolve: Bool = true) -> MapReduceError {
    MapReduceError(
      mayResolve ? profile.doubt : .input,
      "\(place) has a column \(name.utf8.excerpt()) that the first file lacks; add it there, or "
        + "choose the columns of sort and topk with --columns")
  }
}

extension TableLayout {
  func noColumn(_ name: String, in file: String, _ code: MapReduceError.Code = .input)
    -> MapReduceError
  {
    if let type = names.index(of: name).flatMap({ stored?[$0] }) {
      return MapReduceError(
        code,
        "input '\(file)' has the \(type.kind) column \(name.utf8.excerpt()), which this job "
          + "cannot read; name a struct's member as in 'user.id'")
    }
    let advice = dialect != nil ? "; if they are misread, use --separator or --title-lines" : ""
    return MapReduceError(
      code,
      "input '\(file)' has no column \(name.utf8.excerpt()); its columns are "
        + "\(names.listed)\(advice)")
  }
}

extension TableRow {
  /// Nil for text. A column that a Parquet file lacks has the type of nulls.
  func storedType(_ index: Int) -> StoredType? {
    guard let stored = layout.stored else { return nil }
    if let column = columns[index] { return stored[column] }
    return request.folderColumns.contains(names[index]) ? nil : StoredType(kind: .null)
  }

  /// Throws unless the file fits what the driver has seen of the table.
  func checkSchema() throws {
    if layout.isEmpty { return }
    let read = layout.members.union(columns.compactMap(\.self))
    if request.extra == .all,
      let other = layout.names.all.indices.first(where: { !read.contains($0) })
    {
      throw request.unexpected(
        layout.names.all[other], in: "input '\(file)'", mayResolve: layout.dialect == nil)
    }
    guard request.extra != .own else { return }
    for index in names.indices
    where storedType(index) != request.profile[names[index]].stored
      && storedType(index)?.kind != .null
    {
      try request.profile.requireComplete(
        "'\(file)' has another type in column \"\(names[index])\"")
    }
    if request.output.isJSON, request.profile.isTyped, layout.dialect != nil {
      try request.profile.requireComplete("'\(file)' has another format than the first file")
    }
  }
}
