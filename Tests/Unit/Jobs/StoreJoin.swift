import CycladesReplication

@testable import CycladesMapReduce

/// Joins lines with the values that a store holds under one of their fields, such as orders with
/// their customers.
///
/// Each line is written as `field TAB line TAB value`, with an empty value if the key is missing.
/// If the input names several store prefixes, a line is written once for each that has a value.
///
/// Secondary sort puts a group's values before its lines, so a reducer buffers only the values.
struct StoreJoin: ReducingJob, ParameterizedJob {
  /// The job's parameters. Fields are numbered from 0.
  struct Parameters: Codable, Sendable {
    /// The field that is a key of the store, without the prefix.
    var field: Int
    /// The one-byte field separator. The default is a comma.
    var separator: String?

    /// Makes parameters.
    init(field: Int, separator: String? = nil) {
      (self.field, self.separator) = (field, separator)
    }
  }

  /// `join`
  static let name = "join"
  private static let unmatched = JobCounter(0, "lines without a value")
  /// Lines without a value.
  static var counters: [JobCounter] { [unmatched] }
  /// The tag byte that tells the reducer where a value came from.
  private enum Mark {
    static let stored: UInt8 = 0
    static let line: UInt8 = 1
  }
  private let field: Int
  private let separator: UInt8
  private let limit: Int

  /// Takes its parameters.
  init(_ parameters: Parameters) throws {
    field = parameters.field
    limit = field + 2
    separator = try Self.separator(parameters.separator, or: ",")
  }

  /// Emits a line under its field, and a record of the store, `key TAB value`, under its key.
  func map(
    _ line: RawSpan, into output: inout Emitter<OrderedKey<ByteString, Int>, ByteString>
  ) throws {
    let isStored = InputFile.isFromStore(output.path)
    let (cut, index) = isStored ? (UInt8(ascii: "\t"), 0) : (separator, field)
    let quote = isStored ? nil : UInt8(ascii: "\"")
    line.withFields(separatedBy: cut, quote: quote, limit: limit) { fields in
      let rest = line.extracting(droppingFirst: isStored ? fields[0].byteCount + 1 : 0)
      let key = OrderedKey(ByteString(fields.bytes(index)), isStored ? 0 : 1)
      output.emit(key, ByteString([isStored ? Mark.stored : Mark.line] + rest.copied()))
    }
  }

  /// Writes each line of the group with the values.
  func reduce(
    _ key: OrderedKey<ByteString, Int>, _ values: inout Values<ByteString>,
    into output: inout ReduceOutput
  ) throws {
    var stored: [ArraySlice<UInt8>] = []
    while let value = try values.next()?.bytes {
      let rest = value.dropFirst()
      guard value.first == Mark.line else {
        stored.append(rest)
        continue
      }
      if stored.isEmpty { output.count(Self.unmatched) }
      for other in stored.isEmpty ? [[]] : stored {
        var line = Array(rest)
        line.append(UInt8(ascii: "\t"))
        line += other
        output.emit(ByteString(line))
      }
    }
  }
}
