import CycladesReplication
import Glibc

/// A Delta Lake, Iceberg or Hudi table. Its folder keeps deleted and outdated rows, and only its log
/// says which are current, so jobs refuse it.
struct LakeTable {
  /// The raw value is the folder of the log.
  enum Format: String, CaseIterable {
    case delta = "_delta_log"
    case hudi = ".hoodie"
    case iceberg = "metadata"
  }

  let format: Format
  /// Empty, or with a slash at its end.
  let root: String

  /// The table to whose log an S3 key or an entry of an archive belongs.
  static func owning(logFile path: String) -> LakeTable? {
    let names = path.split(separator: "/")
    for (folder, entry) in zip(names, names.dropFirst()) {
      guard let format = Format(rawValue: String(folder)),
        format != .iceberg || isIcebergMetadata(String(entry))
      else { continue }
      return LakeTable(format: format, root: String(path[..<folder.startIndex]))
    }
    return nil
  }

  /// The table whose root is a local folder.
  static func at(_ root: String) throws -> LakeTable? {
    // The folders above an input may belong to other users.
    let format = try Format.allCases.first { format in
      let log = root + format.rawValue
      guard try Files.ifPresent(Files.status, log, .input, ignoring: EACCES)?.isDirectory == true
      else { return false }
      guard format == .iceberg else { return true }
      return try Files.ifPresent(Files.entries, log, .input, ignoring: EACCES)?
        .contains(where: isIcebergMetadata) == true
    }
    return format.map { LakeTable(format: $0, root: root) }
  }

  /// Ordinary folders are called `metadata` too, so the names of Iceberg's files decide.
  private static func isIcebergMetadata(_ name: String) -> Bool {
    [
      "v[0-9]*.metadata.json*", "[0-9][0-9][0-9][0-9][0-9][-.]*metadata.json*",
      "*-*-*-*-*-m[0-9]*.avro", "version-hint.text",
    ].contains { Files.matches(name, $0) }
  }

  /// The folders above a path, outermost first, in the form of `root`.
  static func folders(above path: String) -> [String] {
    (path.hasPrefix("/") ? [] : [""])
      + path.indices.filter { path[$0] == "/" }.map { String(path[...$0]) }
  }

  /// Whether a path is among the table's data. The log itself may be read.
  func hasData(at path: String) -> Bool {
    path.hasPrefix(root) && !path.hasPrefix(root + format.rawValue + "/")
  }

  /// `container` is the bucket or archive that `root` is relative to.
  func refusal(of input: String, container: String = "") -> MapReduceError {
    let (name, export) =
      switch format {
      case .delta: ("Delta Lake", "DuckDB: COPY (FROM delta_scan('TABLE')) TO 'rows.parquet'")
      case .iceberg: ("Iceberg", "DuckDB: COPY (FROM iceberg_scan('TABLE')) TO 'rows.parquet'")
      case .hudi: ("Hudi", "Spark: spark.read.format('hudi').load('TABLE').write.parquet('rows')")
      }
    return MapReduceError(
      .input,
      "input '\(input)' has files of the \(name) table '\(container)\(root)', which may hold "
        + "deleted and outdated rows; export its current rows with \(export)")
  }

  /// Throws if local files are data of a table. One file that is named by itself may be read, but
  /// several may be a pattern that the shell has expanded.
  static func check(_ files: [InputFile], from inputs: [String]) throws {
    var byRoot: [String: LakeTable?] = [:]
    var byFolder: [Substring: LakeTable?] = [:]
    var namedFiles: [String: String] = [:]
    func table(around folder: Substring) throws -> LakeTable? {
      let real = try Files.ifPresent(Files.realPath, folder + ".", .input, ignoring: EACCES)
      guard let path = real.map({ $0 + "/" }) else { return nil }
      for root in folders(above: path) {
        let table = try byRoot[root] ?? at(root)
        byRoot[root] = .some(table)
        if let table { return table.hasData(at: path) ? table : nil }
      }
      return nil
    }
    for file in files where S3Path(file.path) == nil {
      let folder = file.path.lastIndex(of: "/").map { file.path[...$0] } ?? ""
      let found = try byFolder[folder] ?? table(around: folder)
      byFolder[folder] = .some(found)
      guard let found else { continue }
      let earlier = namedFiles.updateValue(file.path, forKey: found.root)
      guard inputs[file.source] == file.path, earlier ?? file.path == file.path else {
        throw found.refusal(of: inputs[file.source])
      }
    }
  }
}
