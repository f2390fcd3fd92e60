/// What pandas records in a Parquet file beside its columns, and restores when it reads the file.
struct PandasMetadata: Decodable {
  private struct Column: Decodable {
    let name: String?
    let numpyType: String?

    enum CodingKeys: String, CodingKey {
      case name = "field_name"
      case numpyType = "numpy_type"
    }
  }

  /// A stored column, or a range of integers that is not stored.
  private struct Index: Decodable {
    /// The name of a range.
    var range: String?

    enum CodingKeys: CodingKey { case name }

    init(from decoder: any Decoder) {
      guard let fields = try? decoder.container(keyedBy: CodingKeys.self) else { return }
      range = try? fields.decode(String.self, forKey: .name)
    }
  }

  private let columns: [Column]
  private let indexes: [Index]

  private enum CodingKeys: String, CodingKey {
    case columns
    case indexes = "index_columns"
  }

  /// Throws if one of these columns has periods, which are stored as their number since 1970.
  func checkPeriods(in names: [String], of file: String) throws {
    let periods = columns.filter { $0.numpyType?.hasPrefix("period[") == true }.compactMap(\.name)
    guard let name = periods.first(where: names.contains) else { return }
    throw MapReduceError(
      .input,
      "input '\(file)' has pandas periods in column \(name.utf8.excerpt()); store them with "
        + "dt.to_timestamp() or astype(str), or read their number since 1970 with --type '\(name)=number'"
    )
  }

  /// For a job that copies all columns.
  var indexWarnings: [String] {
    indexes.compactMap(\.range).map {
      "the pandas index \($0.utf8.excerpt()) is not stored as a column, and is left out; write the "
        + "file with to_parquet(index=True)"
    }
  }
}
