/// A struct whose stored properties are its columns.
///
/// ```swift
/// import FoundationEssentials
///
/// struct Sale: PlainRecord { var soldAt: Date, quantity: Int, unitPrice: FixedDecimal }
/// ```
///
/// As a job's row, key or result, it has the values and errors of any `Codable` struct, but is read and
/// written a column at a time.
///
/// Leave its `Codable` methods to the compiler, because a job does not call them. It refuses a class, and a
/// struct whose `CodingKeys` or methods rename, omit or change a property of a sample.
public protocol PlainRecord: Codable, SendableMetatype {}

/// The stored properties of a `PlainRecord`, in the order of its columns.
struct RecordColumns {
  struct Property {
    let name: String
    let offset: Int
    let type: any Codable.Type
    /// Nil for a type that only `Codable` reads and writes.
    let leaf: Leaf?
  }

  let properties: [Property]

  /// Nil for a type that is no `PlainRecord`. Throws for one that breaks its rules.
  init?(of type: Any.Type) throws {
    guard let record = type as? any PlainRecord.Type else { return nil }
    func refusal(_ reason: String) -> MapReduceError { Self.refusal(of: type, reason) }
    guard let stored = StoredProperty.all(of: type) else { throw refusal("it is not a struct") }
    guard !stored.isEmpty else { throw refusal("it has no stored properties") }
    var found: [String: Property] = [:]
    for property in stored {
      guard let codable = property.type as? any Codable.Type else {
        throw refusal("its property \(property.name) is a \(property.type), which no column holds")
      }
      found[property.name] = Property(
        name: property.name, offset: property.offset, type: codable,
        leaf: Leaf(property.type, at: property.offset))
    }
    let keys = RowKeys(of: record)?.names ?? []
    guard keys.sorted() == found.keys.sorted() else {
      throw refusal("its coding keys \(keys) differ from its properties \(stored.map(\.name))")
    }
    if case .record(let members) = ShapeProbe.shape(of: record, decimalPlaces: 0),
      let constant = keys.first(where: { key in !members.contains { $0.name == key } })
    {
      throw refusal("its property \(constant) is never decoded")
    }
    properties = keys.compactMap { found[$0] }
  }

  /// Throws if one of a job's types is a `PlainRecord` that breaks its rules.
  static func check(_ types: [Any.Type]) throws {
    for case let record as any PlainRecord.Type in types {
      if let reason = try RecordColumns(of: record)?.disagreement(with: record) {
        throw refusal(of: record, reason)
      }
    }
  }

  private static func refusal(of type: Any.Type, _ reason: String) -> MapReduceError {
    MapReduceError(
      .usage, "\(type) cannot be a PlainRecord: \(reason). Change that, or make it only Codable")
  }
}
