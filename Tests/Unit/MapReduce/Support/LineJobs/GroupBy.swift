import CycladesReplication

@testable import CycladesMapReduce

/// Groups CSV or TSV records by some fields, and computes the count, sum, minimum and maximum of a
/// numeric field.
///
/// A key of several fields is written as a record itself, quoted where necessary.
struct GroupBy: CombiningJob, ParameterizedJob {
  /// The job's parameters. Fields are numbered from 0.
  struct Parameters: Codable, Sendable {
    /// The fields to group by.
    var by: [Int]
    /// The numeric field.
    var number: Int
    /// The number of decimal places, 0 to 9. The default is 0.
    var decimals: Int?
    /// The one-byte field separator. The default is a comma.
    var separator: String?

    /// Makes parameters.
    init(by: [Int], number: Int, decimals: Int? = nil, separator: String? = nil) {
      (self.by, self.number) = (by, number)
      (self.decimals, self.separator) = (decimals, separator)
    }
  }

  /// Folds the four statistics.
  typealias Combine = FoldStatistics
  /// `groupby`
  static let name = "groupby"
  private let parameters: Parameters
  private let separator: UInt8
  private let limit: Int
  private let lastField: Int
  private static let quote = UInt8(ascii: "\"")

  /// Takes its parameters.
  init(_ parameters: Parameters) throws {
    guard !parameters.by.isEmpty, (0...9).contains(parameters.decimals ?? 0) else {
      throw MapReduceError(
        .usage,
        "groupby: invalid parameters")
    }
    self.parameters = parameters
    lastField = (parameters.by + [parameters.number]).max()!
    separator = try Self.separator(parameters.separator, or: ",")
    limit = lastField + 2
  }

  /// Emits the number under the grouping fields. Throws if it is not a number.
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Statistics>) throws {
    if line.isBlank { return }
    try line.withFields(separatedBy: separator, quote: Self.quote, limit: limit) { fields in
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
