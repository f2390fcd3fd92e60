import CycladesReplication
import Testing

@testable import CycladesMapReduce

@Suite("Jobs in rounds", .timeLimit(.minutes(2)))
struct IterationTests {
  private func run(_ rounds: Int, _ configuration: JobConfiguration) throws -> [String] {
    _ = try MapReduce.run(rounds: rounds, of: configuration, jobs: .samples) {
      try MapReduce.run($0, jobs: .samples, logger: quiet)
    }
    return try MapReduce.lines(of: configuration.output).sorted()
  }

  @Test("centres move into the middle of their points, and one without points stays")
  func kMeans() throws {
    let folder = try TemporaryFolder()
    let points = (0..<100).flatMap { step in
      [(0.0, 0.0), (10.0, 10.0)].map { x, y in
        "\(x + Double(step % 3 - 1)) \(y + Double(step % 5 - 2))"
      }
    }
    let input = try folder.write("points", points.joined(separator: "\n"))
    let job = try JobConfiguration(
      KMeans.self, .init(centres: [[4, 4], [5, 5], [900, 900]]), inputs: [input],
      output: folder.file("out"))
    let expected = ["0\t-0.01\t0.0", "1\t9.99\t10.0"]
    #expect(try run(5, job) == expected)
    #expect(Files.entries(in: folder.path) == ["out", "points"])
    var parameters = try KMeans.decodeParameters(job.arguments)
    let next = try KMeans.arguments(after: job.arguments, output: expected)
    parameters.centres[0] = [-0.01, 0]
    parameters.centres[1] = [9.99, 10]
    #expect(try KMeans.encode(parameters) == next)
  }

  @Test("ranks flow along links, and add up to the number of pages")
  func pageRank() throws {
    let folder = try TemporaryFolder()
    // Everybody links to the hub, which links back to all.
    let pages = ["hub\t1\ta b c", "a\t1\thub", "b\t1\thub", "c\t1\thub"]
    let job = JobConfiguration(
      job: "pagerank", inputs: [try folder.write("pages", pages.joined(separator: "\n"))],
      output: folder.file("out"))
    let ranks = try run(60, job).map { $0.split(separator: "\t") }
    let values = ranks.map { Double($0[1]) ?? 0 }
    #expect(ranks.map { String($0[0]) } == ["a", "b", "c", "hub"])
    #expect(ranks.map { $0.count > 2 ? String($0[2]) : "" } == ["hub", "hub", "hub", "a b c"])
    // h = 0.15 + 0.85 * 3 a and a = 0.15 + 0.85 h / 3
    let hub = (0.15 + 0.85 * 3 * 0.15) / (1 - 0.85 * 0.85)
    #expect(abs(values[3] - hub) < 1e-3)
    #expect(abs(values.reduce(0, +) - 4) < 1e-3)
  }

  @Test("pages have the same name in links as for themselves, of whatever bytes")
  func pageNames() throws {
    let folder = try TemporaryFolder()
    // In Latin-1.
    let cafe: [UInt8] = Array("caf".utf8) + [0xE9]
    let text = cafe + Array("\t1\tbar\nbar\t1\t".utf8) + cafe + Array(" bar\n".utf8)
    let job = JobConfiguration(
      job: "pagerank", inputs: [try folder.write("pages", text)], output: folder.file("out"))
    _ = try run(2, job)
    // b = 0.15 + 0.85 (c + b / 2) and c = 0.15 + 0.85 b / 2, twice.
    #expect(
      try shell("cat '\(job.output)'/part-* | sort | sed 's/\\(\\.[0-9]\\{4\\}\\)[0-9]*/\\1/'")
        == [
          Array("bar\t1.2443\t".utf8), cafe, Array(" bar\n".utf8), cafe,
          Array("\t0.7556\tbar\n".utf8),
        ]
        .flatMap(\.self))
  }

  @Test("every round of an iteration reads what comes through a pipe")
  func pipe() throws {
    let output = try shell(
      """
      printf '0 0\\n2 2\\n80 80\\n' | '\(program)' mapreduce kmeans --k 2 --input - --output -
      """)
    let text = String(decoding: output, as: UTF8.self)
    #expect(text.contains(",2,1.0,1.0\n") && text.contains(",1,80.0,80.0\n"), "\(text)")
  }

  @Test("an output may have a slash behind it, and folders with names like its own are left alone")
  func neighbours() throws {
    let folder = try TemporaryFolder()
    let pages = try folder.write("pages", "a\t1\tb\nb\t1\ta\n")
    let other = JobConfiguration(
      job: "wordcount", inputs: [pages], output: folder.file("out.stage-0"))
    _ = try MapReduce.run(other, jobs: .samples, logger: quiet)
    let job = JobConfiguration(
      job: "pagerank", inputs: [pages], output: folder.file("out") + "/")
    #expect(try run(3, job).map { $0.prefix(1) } == ["a", "b"])
    #expect(Files.entries(in: folder.path) == ["out", "out.stage-0", "pages"])
    #expect(try MapReduce.lines(of: other.output).count == 3)
  }

  @Test("an output that may not be replaced is refused before the first round")
  func refusedAtOnce() throws {
    let folder = try TemporaryFolder()
    let pages = try folder.write("pages", "a\t1\ta\n")
    let job = JobConfiguration(job: "pagerank", inputs: [pages], output: folder.file("out"))
    _ = try run(1, job)
    #expect {
      try MapReduce.run(rounds: 2, of: job, jobs: .samples) { _ in
        throw TestFailure("a round has begun")
      }
    } throws: { "\($0)".contains("holds the output of an earlier job") }
  }

  @Test("no round is no job")
  func none() throws {
    let folder = try TemporaryFolder()
    let job = JobConfiguration(job: "pagerank", inputs: [folder.path], output: folder.file("out"))
    #expect(throws: MapReduceError.self) { try run(0, job) }
  }
}
