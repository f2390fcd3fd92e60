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
