import Foundation

/// A random nesting of the ways in which apps and Foundation conform to `Codable`.
indirect enum Shape: Codable, Hashable, Sendable {
  case none
  case scalars(Int, UInt128, Double, Float?, Bool, String)
  case values(Date, UUID, Decimal, URL, Data, Duration, ClosedRange<Int>)
  case regional(Locale, Calendar, TimeZone, DateComponents, DateInterval)
  case others(IndexSet, IndexPath, Measurement<UnitLength>, URLComponents)
  case list([Shape?])
  case set(Set<Shape>)
  case named([String: Shape], [Int: Shape])
  case keyed([Shape: Shape])
  case constant(Constant)
  case handwritten(Handwritten)
  case subclass(Derived)
  // These cannot be kept.
  case identified(Identified)
  case limited(Limited)

  enum Key: CodingKey { case kind, inner, count, nonce, parts, members, weight }

  struct Constant: Codable, Hashable {
    enum CodingKeys: CodingKey { case kind, inner }
    let kind = "constant"
    var inner: Shape
  }

  struct Identified: Codable, Hashable {
    enum CodingKeys: CodingKey { case id }
    let id = UUID()
  }

  /// Above 9 it decodes to another value, and below 0 not at all.
  struct Limited: Codable, Hashable {
    let value: Int
    init(_ value: Int) { self.value = value }
    init(from decoder: any Decoder) throws { value = min(9, Int(try UInt(from: decoder))) }
    func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
  }

  struct Handwritten: Codable, Hashable {
    var flattened: Constant
    var parts: [Int]
    var members: Set<Shape>
    var weight: Int

    func encode(to encoder: any Encoder) throws {
      var fields = encoder.container(keyedBy: Key.self)
      try fields.encode(flattened.kind, forKey: .kind)
      try flattened.encode(to: encoder)
      for part in parts {
        var list = fields.nestedUnkeyedContainer(forKey: .parts)
        try list.encode(part)
      }
      try fields.encode(Array(members), forKey: .members)
      try fields.encode(members.count, forKey: .count)
      try fields.encode(UUID(), forKey: .nonce)
      try fields.encode(Double(weight), forKey: .weight)
    }
  }

  // Unchecked: both classes are immutable.
  class Base: Codable, @unchecked Sendable {
    let inner: Shape
    init(_ inner: Shape) { self.inner = inner }
  }

  final class Derived: Base, Hashable, @unchecked Sendable {
    override init(_ inner: Shape) { super.init(inner) }

    required init(from decoder: any Decoder) throws {
      try super.init(from: decoder.container(keyedBy: Key.self).superDecoder())
    }

    override func encode(to encoder: any Encoder) throws {
      var fields = encoder.container(keyedBy: Key.self)
      try fields.encode("derived", forKey: .kind)
      try super.encode(to: fields.superEncoder())
    }

    static func == (a: Derived, b: Derived) -> Bool { a.inner == b.inner }
    func hash(into hasher: inout Hasher) { hasher.combine(inner) }
  }
}

extension Shape.Handwritten {
  init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: Shape.Key.self)
    flattened = try Shape.Constant(from: decoder)
    parts = try fields.decodeIfPresent([Int].self, forKey: .parts) ?? []
    members = try fields.decode(Set<Shape>.self, forKey: .members)
    weight = try fields.decode(Int.self, forKey: .weight)
  }
}

/// Draws the same shapes for the same seed.
struct ShapeSamples {
  private var state: UInt64
  private let mayBeLossy: Bool

  init(seed: Int) {
    state = UInt64(seed) &* 0x9E37_79B9_7F4A_7C15
    mayBeLossy = seed % 3 == 0
  }

  private mutating func below(_ limit: Int) -> Int {
    state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
    return Int(state >> 33) % limit
  }

  private mutating func pick<Value>(_ values: Value...) -> Value { values[below(values.count)] }
  private mutating func text() -> String {
    pick("", "e\u{301}", "\0", "a rather long text 🫖") + "\(below(99))"
  }
  private mutating func date() -> Date { Date(timeIntervalSince1970: Double(below(1 << 31)) / 1.1) }

  /// Sometimes more than the codec holds in one tree.
  private mutating func several(_ depth: Int) -> [Shape] {
    (0..<(depth == 1 && below(8) == 0 ? 40 : below(4))).map { _ in shape(depth: depth - 1) }
  }

  mutating func shape(depth: Int) -> Shape {
    switch depth > 0 ? below(8) : 7 {
    case 0: return .list(several(depth) + [nil])
    case 1: return .set(Set(several(depth)))
    case 2:
      return .named(Dictionary(several(depth).map { (text(), $0) }) { $1 }, [below(9) - 4: leaf()])
    case 3: return .keyed(Dictionary(several(depth).map { ($0, leaf()) }) { $1 })
    case 4: return .constant(.init(inner: shape(depth: depth - 1)))
    case 5:
      return .handwritten(
        .init(
          flattened: .init(inner: leaf()), parts: Array(0..<below(4)), members: Set(several(depth)),
          weight: below(9)))
    case 6: return .subclass(.init(shape(depth: depth - 1)))
    default: return leaf()
    }
  }

  private mutating func leaf() -> Shape {
    switch below(mayBeLossy ? 8 : 6) {
    case 0: return .none
    case 1: return .constant(.init(inner: leaf()))
    case 2:
      return .scalars(
        pick(.min, .max, -1), pick(0, .max), pick(-0.0, 0.1, 1e300), pick(nil, 0.1),
        pick(true, false), text())
    case 3:
      return .values(
        date(), UUID(uuidString: "00000000-0000-4000-8000-00000000000\(below(10))")!,
        Decimal(below(9999) - 99) / 100,
        URL(string: "https://example.com/a%20b?c=\(below(9))")!, Data(text().utf8.dropLast()),
        .milliseconds(below(9999) - 99), 0...below(9))
    case 4:
      return .regional(
        pick(.autoupdatingCurrent, Locale(identifier: "it_IT")),
        pick(.autoupdatingCurrent, Calendar(identifier: .iso8601)),
        pick(.autoupdatingCurrent, .gmt), DateComponents(year: below(3000), hour: pick(nil, 3)),
        DateInterval(start: date(), duration: 60))
    case 5:
      return .others(
        IndexSet([below(9), below(9)]), IndexPath(indexes: 0..<below(4)),
        Measurement(value: Double(below(99)), unit: pick(.meters, .miles)),
        URLComponents(string: "https://example.com:8/p?q=\(below(9))")!)
    case 6: return .identified(.init())
    default: return .limited(.init(pick(-1, 5, 10)))
    }
  }
}
