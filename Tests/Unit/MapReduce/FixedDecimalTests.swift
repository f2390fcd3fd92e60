import CycladesPaxos
import FoundationEssentials
import Testing

@testable import CycladesMapReduce

private struct Entry: PlainRecord { var account: String, amount: FixedDecimal }

private struct Product: TypedJob {
  static let name = "product"
  let arguments: [String]

  func map(_ entry: Entry, emit: (String, FixedDecimal) throws -> Void) throws {
    if arguments == ["filter"], entry.amount * entry.amount < 1 { return }
    try emit(entry.account, arguments == ["map"] ? entry.amount * entry.amount : entry.amount)
  }

  func reduce(_ account: String, _ amounts: some Sequence<FixedDecimal>) -> Bool {
    amounts.reduce(1, *) > 0
  }
}

private struct CombinedProduct: CombiningTypedJob {
  static let name = "combined"

  init(arguments: [String]) {}

  func map(_ entry: Entry, emit: (String, FixedDecimal) throws -> Void) throws {
    try emit(entry.account, entry.amount)
  }

  static func combine(_ total: inout FixedDecimal, _ amount: FixedDecimal) { total *= amount }
}

@Suite("FixedDecimal") struct FixedDecimalTests {
  @Test func literalsAndText() throws {
    let (tenth, price): (FixedDecimal, FixedDecimal) = (0.1, -19.99)
    #expect(tenth + 0.2 == 0.3 && price.description == "-19.99" && -price == price.magnitude)
    #expect(FixedDecimal("1.50") == 1.5 && FixedDecimal("1e3") == 1000)
    #expect(Set([FixedDecimal(mantissa: 150, scale: 2), 1.5]).count == 1)
    #expect(["x", "", "1,5", "1e39", "1e-39"].allSatisfy { FixedDecimal($0) == nil })
    #expect(FixedDecimal(Decimal.nan) == nil && Double(price) == -19.99)
    #expect(
      [2.345, -2.345, 2.344, 2].map { ($0 as FixedDecimal).rounded(toPlaces: 2) } == [
        2.35, -2.35, 2.34, 2,
      ])
    #expect(
      try JSONDecoder().decode([FixedDecimal].self, from: JSONEncoder().encode([price])) == [price])
  }

  @Test("arithmetic is that of numbers of any length", arguments: seeds(UInt64(4)))
  func arithmetic(seed: UInt64) throws {
    var random = SplitMix(seed: seed)
    func number(bits: Int) -> FixedDecimal {
      let limit = Int128(1) << Int.random(in: 0...bits, using: &random)
      return FixedDecimal(
        mantissa: .random(in: -limit...limit, using: &random),
        scale: .random(in: 0...9, using: &random))
    }
    func big(_ number: FixedDecimal) -> BigDecimal {
      BigDecimal(number.mantissa, scale: number.scale)
    }
    for _ in 0..<200 {
      let (a, b) = (number(bits: 90), number(bits: 35))
      let expected = [big(a) + big(b), big(a) - big(b), big(a) * big(b)].map(\.trimmed.description)
      #expect([a + b, a - b, a * b].map(\.description) == expected)
      #expect((a < b) == ((a - b).mantissa < 0) && FixedDecimal(Decimal(a)) == a)
    }
  }

  @Test("no value has 39 digits")
  func limits() throws {
    let largest = try #require(FixedDecimal(String(repeating: "9", count: 38)))
    let memory = try PairMemory()
    let results: [() -> FixedDecimal] = [
      { largest + 1 }, { -largest - 1 }, { largest + largest }, { largest.rounded(toPlaces: -1) },
      { FixedDecimal(Int128.max) },
    ]
    for result in results {
      _ = memory.counting(result)
      #expect(memory.overflow.take())
    }
    #expect(largest - 1 + 1 == largest && 1e30 == FixedDecimal("1e30"))
    #expect([1250, 49].map { ($0 as FixedDecimal).rounded(toPlaces: -2) } == [1300, 0])
  }

  @Test("trailing zeros cause no overflow")
  func trailingZeros() {
    let one = FixedDecimal(mantissa: FixedDecimal.power(30), scale: 30)
    #expect(one * one * one == 1 && one + 1_000_000_000_000 == 1_000_000_000_001)
  }

  @Test(
    "an overflow fails the job, even if its result is only compared or bad rows are skipped",
    arguments: [
      ("product", "reduce", #"at the key "large""#), ("product", "map", #"at the key "large""#),
      ("product", "filter", "line 3"), ("combined", "", #"at the key "large""#),
    ])
  func overflow(name: String, argument: String, place: String) throws {
    let folder = try TemporaryFolder()
    var jobs = JobRegistry()
    jobs.register(Product.self)
    jobs.register(CombinedProduct.self)
    let input = try folder.write("in", "account,amount\nsmall,2\nlarge,1e20\nlarge,1e20\n")
    var job = JobConfiguration(
      job: name, arguments: [argument], inputs: [input], output: folder.file("out"))
    for limit in [0, 5] {
      job.badRecordLimit = limit
      #expect { try MapReduce.run(job, jobs: jobs, logger: quiet) } throws: {
        "\($0)".contains("FixedDecimal overflows") && "\($0)".contains(place)
      }
    }
  }
}
