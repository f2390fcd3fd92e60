import CycladesState
import Foundation
import Testing

private struct Name: CodingKey, ExpressibleByStringInterpolation {
  let stringValue: String
  var intValue: Int? { nil }

  init(stringValue: String) { self.stringValue = stringValue }
  init(stringLiteral: String) { stringValue = stringLiteral }
  init?(intValue: Int) { nil }
}

// Explicit keys silence the compiler's warning about constants.
private struct Price: Codable, Hashable {
  enum CodingKeys: CodingKey { case currency, cents }
  let currency = "EUR"
  var cents = 0
}

private struct Ticket: Codable, Hashable {
  enum CodingKeys: CodingKey { case id, seat }
  let id = UUID()
  var seat = 0
}

/// The field for which a value is refused before it is stored.
private func refusal<Value: Codable & Sendable>(
  _ value: Value, _ codec: StateCodec<Value> = .codable()
) throws -> String? {
  let bytes = try codec.encode(value)
  return thrown(StateCodingError.self) { try codec.checkReadable(bytes.rawSpan) }?.field
}

/// Whether a value survives both JSON and the codec, and may be stored.
private func isKept<Value: Codable & Sendable & Equatable>(_ value: Value) throws -> Bool {
  try JSONDecoder().decode(Value.self, from: JSONEncoder().encode(value)) == value
    && roundTrips(value) && refusal(value) == nil
}

struct IdiomTests {
  @Test(arguments: [1, 40]) func fieldsAndContainersMayBeRepeated(count: Int) throws {
    struct Repeating: Codable, Equatable {
      var kind = "card"
      var lists: [String: [UInt8]]

      func encode(to encoder: any Encoder) throws {
        var fields = encoder.container(keyedBy: Name.self)
        try fields.encode("payment", forKey: "kind")
        for index in 0..<2 {
          for (name, list) in lists {
            var all = fields.nestedContainer(keyedBy: Name.self, forKey: "lists")
            var one = all.nestedUnkeyedContainer(forKey: "\(name)")
            try one.encode(list[index])
          }
        }
        try fields.encode(kind, forKey: "kind")
      }
    }
    let lists = Dictionary(uniqueKeysWithValues: (0..<count).map { ("\($0)", [UInt8($0), 9]) })
    #expect(try isKept(["a": Repeating(lists: lists), "b": Repeating(lists: lists)]))
  }

  @Test(arguments: [1, 40]) func fieldsThatAreOnlyEncodedStayReadable(count: Int) throws {
    struct Stamped: Codable, Hashable {
      var prices: Set<Price>

      func encode(to encoder: any Encoder) throws {
        var fields = encoder.container(keyedBy: Name.self)
        try fields.encode(prices.shuffled(), forKey: "prices")
        try fields.encode(prices.map(\.cents), forKey: "amounts")
        try fields.encode(UUID(), forKey: "nonce")
      }
    }
    let prices = (0..<count).map { Price(cents: $0) }
    #expect(try isKept(prices) && isKept(Set(prices)) && isKept([Stamped(prices: Set(prices))]))
    #expect(try isKept(Set(prices.map { Stamped(prices: [$0]) })))
    #expect(try isKept(Locale.autoupdatingCurrent) && isKept(Calendar.autoupdatingCurrent))
    #expect(try isKept(TimeZone.autoupdatingCurrent))
  }

  @Test(arguments: [1, 40]) func aConstantHidesNoLoss(count: Int) throws {
    struct Other: Codable { var currency = "EUR", cents = 0, note: String? }
    for (last, field) in [(Other(note: "a"), "note"), (Other(currency: "USD"), "currency")] {
      let bytes = try encoded(["p": Array(repeating: Other(), count: count) + [last]])
      let error = thrown(StateCodingError.self) { try decoded(bytes, as: [String: [Price]].self) }
      #expect(error?.field == "p[\(count)].\(field)")
      #expect(try decoded(bytes, as: [String: [Price]].self, dropping: [field]).count == 1)
    }
  }

  @Test func numbersAreConvertedOnlyWhereNothingElseDecodes() throws {
    struct Probing: Codable {
      let isInteger: Bool
      init(from decoder: any Decoder) { isInteger = (try? Int(from: decoder)) != nil }
    }
    struct Written: Codable { var a = 1, b = 2.0, c = 3.0 }
    struct Read: Codable { var a: Double, b: Int, c: Probing }
    let read: [Read] = try decoded(encoded(Array(repeating: Written(), count: 40)))
    #expect(read.allSatisfy { $0.a == 1 && $0.b == 2 && !$0.c.isInteger })
    #expect(throws: StateCodingError.self) { try decoded(encoded(0.5), as: Int.self) }
    #expect(throws: StateCodingError.self) { try decoded(encoded(Int.max), as: Double.self) }
  }

  @Test func aMissingSuperclassIsNil() throws {
    struct Child: Codable, Equatable {
      var parent: Int?
      init() {}
      init(from decoder: any Decoder) throws {
        parent = try Int?(from: decoder.container(keyedBy: Name.self).superDecoder())
      }
    }
    #expect(try isKept(Child()))
  }

  @Test func whatWouldChangeIsRefusedBeforeItIsStored() throws {
    struct Defaulted: Codable {
      var limit: Int?
      init(_ limit: Int?) { self.limit = limit }
      init(from decoder: any Decoder) throws {
        limit = min(try [String: Int](from: decoder)["limit"] ?? 5, 10)
      }
    }
    struct Desk: ReplicatedState, Codable {
      func apply(_ tickets: [Ticket], _ context: ApplyContext) {}
    }
    #expect(
      try [nil, 7, 11].map { try refusal([Defaulted($0)]) } == ["[0].limit", nil, "[0].limit"])
    #expect(try refusal(["a": Ticket()]) == "a.id")
    #expect(try refusal(Ticket(), .codable(dropping: ["id"])) == nil)
    let error = thrown(ReplicationError.self) { try CommandCoder<Desk>().encode([Ticket()]) }
    #expect(error?.description.contains("[0].id") == true)
    // Release 0.3.0 stored such values.
    let stored = try encoded(Set((0..<40).map { Ticket(seat: $0) }))
    #expect(try decoded(stored, as: Set<Ticket>.self).map(\.seat).sorted() == Array(0..<40))
  }

  @Test func bytesMayVaryForOneValue() throws {
    struct Converted: Codable {
      var date: Date
      init(_ date: Date) { self.date = date }
      init(from decoder: any Decoder) throws {
        date = Date(timeIntervalSince1970: Double(try Int(from: decoder)) / 1000)
      }
      func encode(to encoder: any Encoder) throws {
        try Int(date.timeIntervalSince1970 * 1000).encode(to: encoder)
      }
    }
    let dates = (0..<200).map { Converted(Date(timeIntervalSince1970: 1.08e9 + Double($0) / 199)) }
    #expect(try encoded(decoded(encoded(dates), as: [Converted].self)) != encoded(dates))
    #expect(try refusal(dates) == nil)
    let json = StateCodec<Set<Int>> {
      $1.append(contentsOf: try JSONEncoder().encode($0.shuffled()))
    } decode: {
      try JSONDecoder().decode(Set<Int>.self, from: Data([UInt8](copying: $0)))
    }
    #expect(try refusal(Set(0..<50), json) == nil)
  }
}
