/// The files of a table, as the driver looks at them before the job.
struct TableInput {
  var files: [InputFile]
  let configuration: JobConfiguration
  let code: JobCode
  let cancellation: JobCancellation

  var access: InputAccess { InputAccess(encoding: configuration.encoding, readsTables: true) }

  /// The keys of all `key=value` folders, or of those that the input paths do not spell out.
  func folderColumns(belowInputs: Bool) -> [String] {
    var all = ColumnNames([])
    for file in files where file.path.utf8.contains(UInt8(ascii: "=")) {
      let folders = FolderColumns(
        file.path, below: belowInputs ? configuration.inputs[file.source] : "")
      for name in folders.names.all where all.index(of: name) == nil { all.append(name) }
    }
    return all.all
  }

  /// The first file that has rows, and its name.
  func firstLayout(for request: TableRequest, in some: [InputFile]? = nil) throws -> (
    TableLayout, String
  )? {
    let members = SplitMembers(InputSplit(segments: (some ?? files).map(\.segment)), access)
    while let member = try members.next() {
      try cancellation.check()
      let name = StandardInput.name(of: member.name)
      if let source = member.parquet { return (try ParquetFile(source, name: name).layout, name) }
      if let layout = try LayoutDetector.detect(member, for: request) { return (layout, name) }
    }
    return nil
  }

  /// Tells the user how the first files are read.
  func describe(_ request: TableRequest, first: TableLayout, _ name: String) throws {
    for key in request.columns.prefix(request.columnCount(ofFirst: request.keyCount)) {
      let kind = request.output.isParquet ? request.profile[key].kind : nil
      if request.givenKind(of: key) ?? kind == .number { continue }
      guard let (a, b) = first.names.index(of: key).flatMap(first.similarCells) else { continue }
      configuration.note(
        "warning: \(name): column \(key.utf8.excerpt()) has \(a.excerpt()) and \(b.excerpt()), "
          + "which are different keys")
    }
    // A description is not worth a download.
    let others = try files.prefix(16).dropFirst().filter { S3Path($0.path) == nil }.compactMap {
      try firstLayout(for: request, in: [$0])
    }
    var summaries: Set<String> = []
    for (layout, name) in [(first, name)] + others where !InputFile.isFromStore(name) {
      let marks = request.columns.compactMap(layout.names.index).compactMap(layout.decimalMark)
      let summary = layout.summary(request.options.decimalMark ?? marks.first)
      if summaries.insert(summary).inserted { configuration.note("\(name): \(summary)") }
    }
  }
}
