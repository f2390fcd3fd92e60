import CycladesSupport

/// The log of Spark's streaming file sink. A file that it does not list is from a failed batch,
/// whose rows are also in another file.
enum SparkStreamLog {
  static let folder = "_spark_metadata"

  private struct Entry: Decodable {
    let path: String
    let action: String?
  }

  /// The names of the committed files. Spark makes them unique, so the table may have moved.
  ///
  /// `batches` are the names in the log's folder: `7`, or `9.compact` for all batches up to 9.
  static func committed(in log: String, batches: [String], read: (String) throws -> [UInt8]) throws
    -> Set<String>
  {
    func number(_ name: String) -> Int? { Int(name.replacing(".compact", with: "")) }
    let first = batches.filter { $0.hasSuffix(".compact") }.compactMap(number).max() ?? 0
    var names: Set<String> = []
    for batch in batches where number(batch) ?? -1 >= first {
      // The first line is the version of the format.
      for line in try read(batch).split(separator: .lineFeed).dropFirst() {
        guard let entry: Entry = try? JSON.decode(line.text) else {
          throw MapReduceError(.input, "Spark's log '\(log)/\(batch)' is corrupt")
        }
        if entry.action != "delete" { names.insert(name(of: entry.path)) }
      }
    }
    return names
  }

  static func name(of path: String) -> String { String(path.split(separator: "/").last ?? "") }
}
