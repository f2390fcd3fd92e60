import CycladesSupport

/// What a task has seen of its input that is a fault only in view of the other tasks' findings.
///
/// Findings travel among the named counters, and `JobSummary.checkFindings` judges them before the
/// output is committed.
enum Finding: Codable, Hashable {
  /// A file with these other columns has that of an optional property. A nested value names none.
  case present(property: String, beside: [String]?)
  /// A file or a nested value lacks it, and has these columns that no property reads.
  case absent(property: String, file: String, unread: [String], isFault: Bool)
  /// A file takes a column from its `key=value` folder.
  case folderDecides(column: String, file: String)
  /// A file has a column of its own, with another value than its folder.
  case folderDiffers(column: String, file: String, value: String)

  fileprivate static let prefix = "finding: "
}

extension PairMemory {
  func note(_ finding: Finding) {
    // A task may read thousands of files that are alike.
    var kind = finding
    if case .absent(let property, _, let unread, let isFault) = finding {
      kind = .absent(property: property, file: "", unread: unread, isFault: isFault)
    }
    guard findings.insert(kind).inserted else { return }
    // Strings always encode.
    namedCounters[Finding.prefix + (try! JSON.encode(finding))] = 1
  }
}

extension JobSummary {
  /// Moves the findings out of the counters, and throws if they show that the result may be wrong.
  mutating func checkFindings() throws {
    let names = counters.keys.filter { $0.hasPrefix(Finding.prefix) }.sorted()
    let all: [Finding] = names.compactMap {
      try? JSON.decode(String($0.dropFirst(Finding.prefix.count)))
    }
    for name in names { counters[name] = nil }
    var companions: [String: [[String]?]] = [:]
    var folderFiles: [String: String] = [:]
    for finding in all {
      if case .present(let property, let others) = finding {
        companions[property, default: []].append(others)
      }
      if case .folderDecides(let column, let file) = finding { folderFiles[column] = file }
    }
    for finding in all {
      switch finding {
      case .absent(let property, let file, let unread, let isFault):
        try Self.check(property, absentIn: file, unread, isFault: isFault, companions[property])
      case .folderDiffers(let column, let file, let value):
        guard let other = folderFiles[column] else { continue }
        throw MapReduceError(
          .input,
          "input '\(file)' has \(value) in its column \(column.utf8.excerpt()), unlike its folder, but "
            + "in '\(other)' the folder decides; move the file, or rename its column")
      case .present, .folderDecides: continue
      }
    }
  }

  private static func check(
    _ property: String, absentIn file: String, _ unread: [String], isFault: Bool,
    _ companions: [[String]?]?
  ) throws {
    let advice =
      "rename the property, or its key in a row that is only Codable, or pass --absent \(property) if it is nil there"
    guard let companions else {
      guard isFault else { return }
      let others = unread.isEmpty ? "" : ", but has \(ColumnNames(unread).listed)"
      throw MapReduceError(
        .input,
        "no input has a column for the optional property \"\(property)\"; '\(file)' lacks it\(others); "
          + advice)
    }
    let known = Set(companions.compactMap(\.self).joined().map(ColumnNames.letters))
    guard !companions.contains(nil),
      let new = unread.first(where: { !known.contains(ColumnNames.letters($0)) })
    else { return }
    throw MapReduceError(
      .input,
      "input '\(file)' has no column for the optional property \"\(property)\", but unlike the files "
        + "that do, it has \(new.utf8.excerpt()); \(advice)")
  }
}
