import FoundationEssentials
import Testing

@testable import CycladesMapReduce

@Suite struct FlatJSONTests {
  private struct Flat: Encodable { var z = -1, a10 = 2, a9 = true, _b = "x/y", none: Int? }
  private struct Nested: Encodable { var count = 1, inner = Flat() }
  private struct Other<Value: Encodable>: Encodable { var count = 1, value: Value }
  private struct Empty: Encodable {}
  private enum Choice: Encodable {
    case one(Int)
    case two
  }

  private func check<Value: Encodable>(_ values: Value...) throws {
    let encoder = FlatJSON(for: Value.self)
    for value in values { #expect(try encoder.encode(value) == JSON.encode(value)) }
  }

  @Test("results have the text that JSONEncoder gives them")
  func sameText() throws {
    try check(Flat(), Flat(z: .min, none: 3), Flat(_b: ""))
    for text in ["\"", "\\", "\n", "é", "\u{7F}"] { try check(Flat(), Flat(_b: text), Flat()) }
    try check(Nested())
    try check(Other(value: 1.0), Other(value: 2.5))
    try check(Other(value: Date(timeIntervalSince1970: 1)))
    try check(Empty())
    try check(Choice.one(1), Choice.two)
    try check(["b": 1, "a": 2], [:])
    try check([1, 2])
    try check("text")
    try check(Decimal(string: "1.5")!)
    try check(URL(string: "https://example.com/a")!)
    try check(Flat?.none, Flat())
  }
}
