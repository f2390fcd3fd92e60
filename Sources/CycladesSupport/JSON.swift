internal import FoundationEssentials

/// JSON text that is equal for equal values.
package enum JSON {
  package static func encode(_ value: some Encodable, isIndented: Bool = false) throws -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    if isIndented { encoder.outputFormatting.insert(.prettyPrinted) }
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
