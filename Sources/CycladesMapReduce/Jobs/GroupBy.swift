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
  private static let quote = UInt8(ascii: "\"")

  /// Takes its parameters.
  public init(_ parameters: Parameters) throws {
    guard !parameters.by.isEmpty, (0...9).contains(parameters.decimals ?? 0) else {
      throw MapReduceError(
        .usage, "groupby: \"by\" must list at least one field, and \"decimals\" must be 0 to 9")
    }
    self.parameters = parameters
    limit = try Self.limit(ofFields: parameters.by + [parameters.number])
    separator = try Self.separator(parameters.separator, or: ",")
  }

  /// Emits the number under the grouping fields. Throws if it is not a number.
  public func map(_ line: RawSpan, into output: inout Emitter<ByteString, Statistics>) throws {
    let line = line.lineText
    if let header = parameters.header, line.copied().elementsEqual(header.utf8) { return }
    try line.checkQuotes(separator)
    try line.withFields(separatedBy: separator, quote: Self.quote, limit: limit) { fields in
      guard let number = fields[parameters.number].fixedPoint(decimals: parameters.decimals ?? 0)
      else {
        throw MapReduceError(
          .job,
          "field \(parameters.number) has \(fields.excerpt(parameters.number)), which is not a "
            + "number with at most \(parameters.decimals ?? 0) decimal places")
      }
      let value = Statistics(number)
      let first = parameters.by[0]
      if parameters.by.count > 1 {
        output.emit(ByteString(record(of: fields)), value)
      } else if fields.hasDoubledQuotes(first) {
        output.emit(ByteString(fields.bytes(first)), value)
      } else {
        output.emit(fields[first], value)
      }
    }
  }

  /// Joins the grouping fields into a record. Fields that contain the separator are quoted, or
  /// different groups could collide.
  private func record(of fields: borrowing Fields) -> [UInt8] {
    var record: [UInt8] = []
    for (place, index) in parameters.by.enumerated() {
      if place > 0 { record.append(separator) }
      let field = fields.bytes(index)
      guard field.contains(where: { $0 == separator || $0 == Self.quote }) else {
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
