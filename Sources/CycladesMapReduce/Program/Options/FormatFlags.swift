/// The flags for the formats of input and output, as every command line takes them.
extension JobConfiguration {
  /// Applies `--format` and `--escape-formulas`. Unless `namesColumns` is set, `jsonl` has the keys
  /// "key" and "value".
  package mutating func setFormat(_ name: String?, namesColumns: Bool, escapesFormulas: Bool) throws
  {
    if name == "parquet" {
      tableOutput = .parquet
    } else if let table = TableOutput.Format(rawValue: name ?? (escapesFormulas ? "csv" : "")),
      namesColumns || table != .jsonLines
    {
      tableOutput = TableOutput(table, escapesFormulas: escapesFormulas)
    } else if let name {
      guard let known = OutputFormat(rawValue: name) else {
        throw MapReduceError(
          .usage,
          "--format: unknown value '\(name)'; valid values: text, jsonl, pairs, textPairs, csv, "
            + "tsv, parquet")
      }
      format = known
    }
    guard !escapesFormulas || tableOutput.map({ $0.format != .jsonLines }) == true else {
      throw MapReduceError(.usage, "--escape-formulas needs --format csv or tsv")
    }
  }
}

extension TableOptions {
  /// Reads the flags whose values are words.
  init(
    separator: String?, decimal: String?, quoting: String?, totals: String?, missing: [String],
    shortRows: String?, types: [String]
  ) throws {
    self.init()
    self.separator = try separator.map {
      let names = [
        "tab": "\t", "\\t": "\t", "space": " ", "comma": ",", "semicolon": ";", "pipe": "|",
      ]
      let bytes = Array((names[$0.lowercased()] ?? $0).utf8)
      guard bytes.count == 1 else {
        throw MapReduceError(
          .usage, "--separator must be one ASCII character, 'tab' or 'space', not '\($0)'")
      }
      return bytes[0]
    }
    decimalMark = try decimal.map {
      try choice([".": "point", ",": "comma"][$0] ?? $0, of: "decimal")
    }
    self.quoting = try quoting.map { try choice($0, of: "quoting") }
    self.totals = try totals.map { try choice($0, of: "totals") }
    self.shortRows = try shortRows.map { try choice($0, of: "short-rows") }
    self.types = types.isEmpty ? nil : Dictionary(try types.flatMap(Self.types)) { $1 }
    if !missing.isEmpty {
      self.missing = missing.flatMap { $0.split(separator: ",").map(String.init) }
    }
  }

  /// Reads `COLUMN=TYPE`, or a list of them. A name or a format may have commas too.
  private static func types(_ text: String) throws -> [(String, ColumnType)] {
    let items = text.split(separator: ",")
    return try (items.allSatisfy { $0.contains("=") } ? items : [text[...]]).map { item in
      let cut = item.lastIndex(of: "=") ?? item.startIndex
      let words = item[cut...].dropFirst().split(separator: ":", maxSplits: 1).map(\.trimmed)
      let format = words.dropFirst().first
      let types: [String: ColumnType] = [
        "text": .text, "number": .number, "date": .date(format: format),
        "duration": .duration(unit: format ?? ""),
      ]
      guard cut > item.startIndex, let type = types[words.first?.lowercased() ?? ""],
        format == nil || type != .text && type != .number
      else {
        throw MapReduceError(
          .usage,
          "--type '\(item)': write COLUMN=text, COLUMN=number, COLUMN=date, COLUMN=date:FORMAT or "
            + "COLUMN=duration:UNIT")
      }
      return (item[..<cut].trimmed, type)
    }
  }
}
