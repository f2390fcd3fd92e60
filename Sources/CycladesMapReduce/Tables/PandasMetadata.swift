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

  /// Warnings for a job that reads these columns, and may copy all.
  func warnings(reading names: [String], copiesAll: Bool) -> [String] {
    let periods = columns.filter { $0.numpyType?.hasPrefix("period[") == true }.compactMap(\.name)
    return periods.filter(names.contains).map {
      "column \($0.utf8.excerpt()) has pandas periods, which are read as their number since 1970; "
        + "store them with dt.to_timestamp() or astype(str)"
    }
      + indexes.compactMap(\.range).filter { _ in copiesAll }.map {
        "the pandas index \($0.utf8.excerpt()) is not stored as a column, and is left out; write the "
          + "file with to_parquet(index=True)"
      }
  }
}
