import CycladesReplication

@testable import CycladesMapReduce

/// Finds, for each value of one field, the records with the largest numbers in another.
///
/// It uses secondary sort on the number, so a reducer just takes the first records of each group.
struct TopK: ReducingJob, ParameterizedJob {
  /// The job's parameters. Fields are numbered from 0.
  struct Parameters: Codable, Sendable {
    /// The number of records to keep per group.
    var count: Int
    /// The field to group by.
    var group: Int
    /// The integer field to rank by.
    var number: Int
    /// The one-byte field separator. With the default, a space, quotes are ordinary content; with
    /// any other they work as in CSV.
    var separator: String?

    /// Makes parameters.
    init(count: Int, group: Int, number: Int, separator: String? = nil) {
      (self.count, self.group, self.number) = (count, group, number)
      self.separator = separator
    }
  }

  /// `topk`
  static let name = "topk"
  private let parameters: Parameters
  private let separator: UInt8
  private let quote: UInt8?
  private let limit: Int

  /// Takes its parameters.
  init(_ parameters: Parameters) throws {
    guard parameters.count > 0 else {
      throw MapReduceError(.usage, "topk: \"count\" must be at least 1, not \(parameters.count)")
    }
    self.parameters = parameters
    limit = max(parameters.group, parameters.number) + 2
    separator = try Self.separator(parameters.separator, or: " ")
    quote = separator == UInt8(ascii: " ") ? nil : UInt8(ascii: "\"")
  }

  /// Emits the line under its group and number; throws when there is no number.
  func map(
    _ line: RawSpan, into output: inout Emitter<OrderedKey<ByteString, Descending<Int>>, ByteString>
  ) throws {
    if line.isBlank { return }
    try line.withFields(separatedBy: separator, quote: quote, limit: limit) { fields in
      try fields.require(parameters.group)
      let number = try fields.number(parameters.number, decimals: 0)
      let group = ByteString(fields.bytes(parameters.group))
      output.emit(OrderedKey(group, Descending(number)), ByteString(line.copied()))
    }
  }

  /// Writes the first records.
  func reduce(
    _ key: OrderedKey<ByteString, Descending<Int>>, _ lines: inout Values<ByteString>,
    into output: inout ReduceOutput
  ) throws {
    for _ in 0..<parameters.count {
      guard let line = try lines.next() else { return }
      output.emit(line)
    }
  }
}
