internal import FoundationEssentials

extension RawSpan {
  /// Decodes a record of JSON, such as a line of a JSONL file.
  ///
  /// ```swift
  /// struct Visit: Decodable { var page: String, seconds: Int }
  /// func map(_ line: RawSpan, into output: inout Emitter<String, Int>) throws {
  ///   let visit = try line.decodedJSON(as: Visit.self)
  ///   output.emit(visit.page, visit.seconds)
  /// }
  /// ```
  ///
  /// Throws if the record does not match the type, which makes it a bad record. Decoding allocates;
  /// where speed matters, scan the bytes for the fields instead.
  public func decodedJSON<Record: Decodable>(as type: Record.Type) throws -> Record {
    do { return try JSONDecoder().decode(type, from: Data(copied())) } catch {
      throw MapReduceError(
        .job, "cannot decode the record as JSON of type \(Record.self)", cause: error)
    }
  }
}

/// JSON text that is equal for equal values.
package enum JSON {
  package static func encode(_ value: some Encodable) throws -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    encoder.dateEncodingStrategy = .custom { date, encoder in
      // `.iso8601` would drop fractions of a second.
      let time = (date.timeIntervalSince1970 * 1e6).rounded()
      let seconds = (time / 1e6).rounded(.down)
      let whole = Date(timeIntervalSince1970: seconds).formatted(.iso8601)
      let fraction = Int(exactly: time - seconds * 1e6) ?? 0
      try
        (fraction <= 0 ? whole : "\(whole.dropLast()).\(String(1_000_000 + fraction).dropFirst())Z")
        .encode(to: encoder)
    }
    return String(decoding: try encoder.encode(value), as: UTF8.self)
  }

  package static func decode<Value: Decodable>(_ text: String) throws -> Value {
    let decoder = JSONDecoder()
    decoder.dateDecodingStrategy = .iso8601
    return try decoder.decode(Value.self, from: Data(text.utf8))
  }
}
