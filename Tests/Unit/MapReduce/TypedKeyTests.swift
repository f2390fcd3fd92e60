import CycladesMapReduce
import FoundationEssentials
import Testing

private protocol Keys: SendableMetatype {
  associatedtype Key: Codable, Hashable, Sendable
  static var all: [Key] { get }
}

private struct Count<Source: Keys>: TypedJob {
  struct Row: Decodable { var index: Int }
  static var name: String { "count" }

  init(arguments: [String]) {}
  func map(_ row: Row, emit: (Source.Key, Int) throws -> Void) throws {
    try emit(Source.all[row.index], 1)
  }
  func reduce(_ key: Source.Key, _ ones: some Sequence<Int>) -> Int { ones.reduce(0, +) }
}

private enum Decimals: Keys {
  static let all: [Decimal?] =
    ["0.00", "-0", "0.10", "0.1", "100", "1e2", "-1.50", "x"].map { Decimal(string: $0) }
    + [0, 100, Decimal(), Decimal(5) * 20, Decimal(7) - 7, Decimal(-3) / 2]
}

private enum Doubles: Keys { static let all = [0.0, -0.0, -1] }
private enum Strings: Keys { static let all = ["\u{E9}", "e\u{301}", "e", "\u{212A}", "K", "東"] }

private enum Nested: Keys {
  struct Key: Codable, Hashable { var tags: Set<String>, shares: [String: Float], price: Decimal? }
  static let all = [
    Key(tags: ["\u{E9}", "abc"], shares: ["\u{E9}": 0, "abc": 1], price: 0),
    Key(tags: ["e\u{301}", "abc"], shares: ["e\u{301}": -0.0, "abc": 1], price: Decimals.all[0]),
    Key(tags: [], shares: ["a": -0.0], price: nil), Key(tags: [], shares: ["a": 0], price: nil),
  ]
}

private enum Bytewise: Keys {
  struct Key: Codable, Hashable {
    var text: String
    static func == (a: Key, b: Key) -> Bool { a.text.utf8.elementsEqual(b.text.utf8) }
  }
  static let all = Strings.all.map { Key(text: $0) }
}

private enum Caseless: Keys {
  struct Key: Codable, Hashable {
    var text: String
    static func == (a: Key, b: Key) -> Bool { a.text.lowercased() == b.text.lowercased() }
    func hash(into hasher: inout Hasher) { hasher.combine(text.lowercased()) }
  }
  static let all = ["Oslo", "Bern", "OSLO"].map { Key(text: $0) }
}

@Suite("Keys of typed jobs") struct TypedKeyTests {
  private func expectOneGroupForEachKey<Source: Keys>(_: Source.Type) throws {
    let folder = try TemporaryFolder()
    var jobs = JobRegistry()
    jobs.register(Count<Source>.self)
    let rows = "name,index\n" + Source.all.indices.map { "a,\($0)\n" }.joined()
    let job = JobConfiguration(
      job: "count", inputs: [try folder.write("in", rows)], output: folder.file("out"))
    _ = try MapReduce.run(job, jobs: jobs, logger: quiet)
    let results = try MapReduce.results(of: Count<Source>.self, in: job.output)
    #expect(results.map(\.value).reduce(0, +) == Source.all.count)
    for (key, count) in results { #expect(count == Source.all.count { $0 == key }, "\(key)") }
  }

  @Test func equalKeysFormOneGroup() throws {
    let sources: [any Keys.Type] = [
      Decimals.self, Doubles.self, Strings.self, Nested.self, Bytewise.self,
    ]
    for source in sources { try expectOneGroupForEachKey(source) }
  }

  @Test func anEqualityThatTheEncodingLacksFailsTheJob() {
    #expect { try expectOneGroupForEachKey(Caseless.self) } throws: { "\($0)".contains("OSLO") }
  }
}
