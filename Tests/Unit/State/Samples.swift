/// Types with synthesized `Codable`. `MacroTests` has the same ones with the macro.
enum Plain {
  enum Color: String, Codable, CaseIterable { case red, green = "grün" }

  struct Flags: OptionSet, Codable { var rawValue: UInt8 }

  struct Point: Codable, Hashable { let x, y: Int16 }

  struct Box<Item: Codable & Sendable>: Codable { var item: Item }

  indirect enum Command: Codable, Sendable {
    case reset
    case open(String, deposit: Int?)
    case `repeat`(Command, _ times: UInt8, in: [Point])
    case renamed(value: Double)

    enum CodingKeys: String, CodingKey { case reset, open, `repeat`, renamed = "was \"old\"" }
    enum RenamedCodingKeys: String, CodingKey { case value = "v" }
  }

  struct Sample: Codable {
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

/// Seeded random values. It uses no random function of the standard library, which may change.
struct Samples {
  private var state: UInt64

  init(seed: Int) { state = UInt64(seed) }

  private mutating func bits() -> UInt64 {
    state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
    return state ^ state >> 32
  }

  mutating func below(_ limit: Int) -> Int { Int(bits() >> 8) % limit }

  private mutating func integer<Value: FixedWidthInteger>() -> Value {
    Value(truncatingIfNeeded: bits()) >> below(Value.bitWidth)
  }

  private mutating func optional<Value>(_ make: (inout Self) -> Value) -> Value? {
    below(3) == 0 ? .none : .some(make(&self))
  }

  /// Some are long enough to be coded one element at a time.
  private mutating func list<Value>(_ make: (inout Self) -> Value) -> [Value] {
    (0..<below(below(8) == 0 ? 70 : 4)).map { _ in make(&self) }
  }

  private mutating func dictionary<Key, Value>(_ make: (inout Self) -> (Key, Value)) -> [Key: Value]
  {
    Dictionary(list(make)) { first, _ in first }
  }

  private mutating func string() -> String {
    let letters = below(4) == 0 ? ["a", "\0", "ß", "🙂"] : ["a", "b", "~", "0"]
    return ["", "", "a shared prefix "][below(3)]
      + (0..<below(18)).map { _ in letters[below(4)] }.joined()
  }

  private mutating func point() -> Plain.Point { Plain.Point(x: integer(), y: integer()) }
  private mutating func color() -> Plain.Color { Plain.Color.allCases[below(2)] }

  mutating func command() -> Plain.Command {
    switch below(4) {
    case 0: .reset
    case 1: .open(string(), deposit: optional { $0.integer() })
    case 2: .repeat(command(), integer(), in: list { $0.point() })
    default: .renamed(value: [-0.0, -.nan, .infinity, Double(bitPattern: bits())][below(4)])
    }
  }

  mutating func sample() -> Plain.Sample {
    var sample = Plain.Sample(
      count: integer(), big: integer(), wide: Int128(integer() as Int) << 40)
    sample.ratio = optional { Float(bitPattern: $0.integer()) }
    sample.twice = optional { $0.below(2) == 0 }
    sample.aNameOfMoreThanSixteenBytes = string()
    sample.größe = list { $0.integer() }
    sample.gaps = list { $0.optional { $0.integer() } }
    sample.byteSet = Set(list { $0.integer() })
    sample.names = Set(list { $0.string() })
    sample.byName = dictionary { ($0.string(), $0.command()) }
    sample.byNumber = dictionary { ($0.integer(), $0.list { $0.color() }) }
    sample.byPoint = dictionary { ($0.point(), $0.string()) }
    sample.byColor = dictionary { ($0.color(), Plain.Flags(rawValue: $0.integer())) }
    sample.ranges = dictionary { ($0.string(), 0...$0.below(9)) }
    sample.duration = optional { .nanoseconds($0.integer() as Int) }
    sample.box.item = optional { $0.integer() }
    return sample
  }
}
