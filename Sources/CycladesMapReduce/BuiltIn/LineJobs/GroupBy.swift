internal import CycladesReplication

/// Groups CSV or TSV records by some fields, and computes the count, sum, minimum and maximum of a
/// numeric field.
///
/// A key of several fields is written as a record itself, quoted where necessary.
public struct GroupBy: CombiningJob, ParameterizedJob {
  /// The job's parameters. Fields are numbered from 0.
  public struct Parameters: Codable, Sendable {
    /// The fields to group by.
    public var by: [Int]
    /// The numeric field.
    public var number: Int
    /// The number of decimal places, 0 to 9. The default is 0.
    public var decimals: Int?
    /// The one-byte field separator. The default is a comma.
    public var separator: String?
    /// The exact text of a header line to skip.
    public var header: String?

    /// Makes parameters.
    public init(by: [Int], number: Int, decimals: Int? = nil, separator: String? = nil) {
      (self.by, self.number) = (by, number)
      (self.decimals, self.separator) = (decimals, separator)
    }
  }

  /// Folds the four statistics.
  public typealias Combine = FoldStatistics
  /// `groupby`
  public static let name = "groupby"
  private let parameters: Parameters
  private let separator: UInt8
  private let limit: Int
  private let lastField: Int
  private var header: [[UInt8]] = []
  private static let quote = UInt8(ascii: "\"")

  /// Takes one argument, the parameters in JSON. An unknown parameter is an error.
  public init(arguments: [String]) throws {
    try self.init(
      Self.strictParameters(arguments, "by", "number", "decimals", "separator", "header"))
  }

  /// Takes its parameters.
  public init(_ parameters: Parameters) throws {
    guard !parameters.by.isEmpty, (0...9).contains(parameters.decimals ?? 0) else {
      throw MapReduceError(
        .usage,
        "groupby: \"by\" must list at least one field, and \"decimals\" must be 0 to 9; "
          + "for one total, use --sum in place of JSON")
    }
    self.parameters = parameters
    lastField = try Self.limit(ofFields: parameters.by + [parameters.number]) - 2
    separator = try Self.separator(parameters.separator, or: ",")
    if let text = parameters.header {
      let bytes = Array(text.utf8)
      header = bytes.rawSpan.withFields(separatedBy: separator, quote: Self.quote, limit: .max) {
        fields in
        (0..<fields.count).map { fields.bytes($0) }
      }
    }
    limit = max(lastField, header.count) + 2
  }

  /// Emits the number under the grouping fields. Throws if it is not a number.
  public func map(_ line: RawSpan, into output: inout Emitter<ByteString, Statistics>) throws {
    let line = line.lineText
    if let header = parameters.header, line.copied().elementsEqual(header.utf8) { return }
    if line.isBlank { return }
    try line.checkQuotes(separator)
    try line.withFields(separatedBy: separator, quote: Self.quote, limit: limit) { fields in
      if !header.isEmpty { try checkShape(fields) }
      try fields.require(lastField)
      let value = Statistics(
        try fields.number(parameters.number, decimals: parameters.decimals ?? 0))
      let first = parameters.by[0]
      if parameters.by.count > 1 || fields[first].firstOffset(of: UInt8.tab) != nil {
        output.emit(ByteString(record(of: fields)), value)
      } else if fields.hasDoubledQuotes(first) {
        output.emit(ByteString(fields.bytes(first)), value)
      } else {
        output.emit(fields[first], value)
      }
    }
  }

  private func checkShape(_ fields: borrowing Fields) throws {
    // A separator at the end of the line adds no field.
    let isTrailing = fields.count == header.count + 1 && fields[header.count].isEmpty
    guard fields.count <= header.count || isTrailing else {
      throw MapReduceError(.job, "the line has more fields than the \(header.count) of the header")
    }
    guard fields[parameters.number].fixedPoint(decimals: parameters.decimals ?? 0) == nil,
      !fields[parameters.number].isEmpty, header.contains(fields.bytes(parameters.number))
    else { return }
    throw MapReduceError(
      .input,
      "this header differs from \"header\" in its columns or its encoding; use --by and --sum in "
        + "place of JSON, which find columns by name")
  }

  /// Joins the grouping fields into a record. Fields that contain the separator are quoted, or
  /// different groups could collide, and so are those with a tab, which ends a key in the output.
  private func record(of fields: borrowing Fields) -> [UInt8] {
    var record: [UInt8] = []
    for (place, index) in parameters.by.enumerated() {
      if place > 0 { record.append(separator) }
      let field = fields.bytes(index)
      guard field.contains(where: { $0 == separator || $0 == Self.quote || $0 == .tab }) else {
        record += field
        continue
      }
      record.append(Self.quote)
      for byte in field { record += byte == Self.quote ? [byte, byte] : [byte] }
      record.append(Self.quote)
    }
    return record
  }
}
