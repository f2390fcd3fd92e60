// The checks that the built-in jobs with JSON parameters share.

extension ParameterizedJob {
  /// Decodes the parameters, and throws if the JSON has any other.
  static func strictParameters(_ arguments: [String], _ known: String...) throws -> Parameters {
    let advice = "; 'cyclades mapreduce \(name) --help' has flags that take columns by name"
    let given = (try? JSON.decode(arguments.first ?? "") as [String: AnyValue]) ?? [:]
    if let unknown = given.keys.filter({ !known.contains($0) }).min() {
      throw MapReduceError(
        .usage,
        "\(name) has no parameter \"\(unknown)\", only \(known.joined(separator: ", "))\(advice)")
    }
    do { return try decodeParameters(arguments) } catch {
      throw MapReduceError(.usage, "\(error)\(advice)")
    }
  }
}

private struct AnyValue: Decodable {
  init(from _: any Decoder) {}
}

extension Fields {
  /// Throws if the record does not have the field.
  func require(_ index: Int) throws {
    guard index >= count else { return }
    let advice = count == 1 ? "; check \"separator\"" : ""
    throw MapReduceError(
      .job,
      "the line that begins with \(excerpt(0)) has no field \(index): it has \(count), counted "
        + "from 0\(advice)"
    )
  }

  /// The field times 10^`decimals`. Throws unless that is an integer.
  func number(_ index: Int, decimals: Int) throws -> Int {
    if let number = self[index].fixedPoint(decimals: decimals) { return number }
    try require(index)
    let text = bytes(index)
    let number = text.contains(.comma) ? nil : BigDecimal(text)
    if let exact = number?.mantissa(places: decimals).flatMap(Int.init(exactly:)) { return exact }
    let reason =
      if let number {
        number.scale > decimals
          ? "has more than \(decimals) decimal places (\"decimals\")" : "is too large"
      } else {
        "is not a number (to skip a header, see \"header\")"
      }
    throw MapReduceError(
      .job,
      "field \(index) has \(excerpt(index)), which \(reason); with flags such as --by in place "
        + "of JSON, "
        + "the job reads headers, missing cells and any number")
  }
}

extension RawSpan {
  var isBlank: Bool { byteOffsets.allSatisfy { byte($0).isBlank } }
}
