#if Macros
  import Testing

  @testable import CycladesState

  /// The types of `Plain`.
  enum Generated {
    @FastCodable enum Color: String, Codable, CaseIterable { case red, green = "grün" }

    @FastCodable struct Flags: OptionSet, Codable { var rawValue: UInt8 }

    @FastCodable struct Point: Codable, Hashable { let x, y: Int16 }

    @FastCodable struct Box<Item: Codable & Sendable>: Codable { var item: Item }

    @FastCodable indirect enum Command: Codable, Sendable {
      case reset
      case open(String, deposit: Int?)
      case `repeat`(Command, _ times: UInt8, in: [Point])
      case renamed(value: Double)

      enum CodingKeys: String, CodingKey { case reset, open, `repeat`, renamed = "was \"old\"" }
      enum RenamedCodingKeys: String, CodingKey { case value = "v" }
    }

    @FastCodable struct Sample: Codable {
      var count = 0 { didSet {} }
      var big: UInt64 = 0
      var wide: Int128 = 0
      var ratio: Float?
      var twice: Bool??
      var aNameOfMoreThanSixteenBytes = ""
      var größe: [UInt8] = []
      var gaps: [UInt8?] = []
      var byteSet: Set<UInt8> = []
      var names: Set<String> = []
      var byName: [String: Command] = [:]
      var byNumber: [Int: [Color]] = [:]
      var byPoint: [Point: String] = [:]
      var byColor: [Color: Flags] = [:]
      var ranges: [String: ClosedRange<Int>] = [:]
      var duration: Duration?
      var box = Box<Int?>(item: nil)
      static let ignored = 1
      var computed: Int { count }
    }
  }

  @FastCodable private struct Account {
    var name = ""
    var cache = 7

    private enum CodingKeys: String, CodingKey { case name = "owner" }
  }

  @FastCodable private struct Cents: RawRepresentable { var rawValue: Int }

  /// Hides a conformance to `FastCodable`.
  private struct Wrapped<Value: Codable & Sendable>: Codable { var value: Value }

  private protocol TextID: Codable {
    var text: String { get }
    init(text: String)
  }

  extension TextID {
    init(from decoder: any Decoder) throws { self.init(text: try String(from: decoder)) }
    func encode(to encoder: any Encoder) throws { try text.encode(to: encoder) }
  }

  private protocol Shouted: Codable, RawRepresentable where RawValue == String {}

  extension Shouted {
    func encode(to encoder: any Encoder) throws { try rawValue.uppercased().encode(to: encoder) }
  }

  private protocol Listed: Codable, RawRepresentable where RawValue: Codable {}

  extension Listed {
    func encode(to encoder: any Encoder) throws { try [rawValue].encode(to: encoder) }
  }

  @FastCodable private struct UserID: Equatable { let text: String }
  extension UserID: TextID {}
  @FastCodable private enum Level: String, Shouted { case low }
  @FastCodable private enum Rank: Int, Listed { case first }
  private enum PlainRank: Int, Listed { case first }

  struct MacroTests {
    @Test func methodsOfAProtocolExtensionStayInUse() throws {
      let id = UserID(text: "u1")
      #expect(try encoded([id]) == encoded(["u1"]) && roundTrips([id]))
      #expect(try encoded(Wrapped(value: id)) == encoded(["value": "u1"]))
      #expect(try encoded(Level.low) == encoded("LOW"))
      #expect(try encoded(Rank.first) == encoded(PlainRank.first))
      // As release 0.3.0 stored it.
      #expect(try decoded(encoded(["text": "u1"])) == id)
    }

    @Test func theBytesAreThoseOfSynthesizedCodable() throws {
      for seed in 0..<300 {
        var samples = Samples(seed: seed)
        let plain = samples.sample()
        let bytes = try encoded(plain)
        let found: Generated.Sample? = FastDecoder.decode(bytes.rawSpan)
        let fast = try #require(found, "seed \(seed)")
        try #require(try encoded(fast) == bytes, "seed \(seed)")
        try #require(try streamed(fast) == bytes, "seed \(seed)")
        // Each of the two generated decoders is checked by the other encoder.
        let wrapped = try encoded(Wrapped(value: plain))
        try #require(try encoded(Wrapped(value: fast)) == wrapped, "seed \(seed)")
        try #require(
          try encoded(decoded(wrapped, as: Wrapped<Generated.Sample>.self).value) == bytes)
      }
    }

    @Test func damagedBytesGiveTheSameValueOrTheSameError() throws {
      func outcome<Value: Codable & Sendable>(_ bytes: [UInt8], _ type: Value.Type) -> String {
        do { return "\(try encoded(decoded(bytes, as: type)))" } catch {
          return "\(StateCodingError(error).field) \(StateCodingError(error).isMalformed)"
        }
      }
      for seed in 0..<2000 {
        var samples = Samples(seed: seed)
        var bytes = try seed % 4 == 0 ? encoded(samples.sample()) : encoded(samples.command())
        bytes[samples.below(bytes.count)] = UInt8(samples.below(seed % 3 == 0 ? 256 : 12))
        if seed % 7 == 0 { bytes.removeLast(samples.below(bytes.count)) }
        try #require(
          outcome(bytes, Plain.Sample.self) == outcome(bytes, Generated.Sample.self), "seed \(seed)"
        )
        try #require(
          outcome(bytes, Plain.Command.self) == outcome(bytes, Generated.Command.self),
          "seed \(seed)")
      }
    }

    @Test func keysRawValuesAndDroppedFieldsWorkAsWithCodable() throws {
      #expect(try encoded(Account(name: "a", cache: 1)) == encoded(["owner": "a"]))
      #expect(try encoded(Cents(rawValue: 5)) == encoded(5))
      let older = try encoded(["owner": "a", "fax": "1"])
      #expect(
        thrown(StateCodingError.self) { try decoded(older, as: Account.self) }?.field == "fax")
      let account: Account = try decoded(older, dropping: ["fax"])
      #expect(account.name == "a" && account.cache == 7)
    }

    @Test func aValueThatIsNestedTooDeeplyNamesItsField() {
      let deep = (0..<70).reduce(Generated.Command.reset) { inner, _ in .repeat(inner, 1, in: []) }
      #expect(
        thrown(StateCodingError.self) { try encoded(deep) }?.field.hasPrefix("repeat._0.repeat")
          == true)
    }
  }
#endif
