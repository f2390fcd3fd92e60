import CycladesReplication
import Glibc
import Testing

@testable import CycladesMapReduce

@Suite("Output folder", .timeLimit(.minutes(5)))
struct OutputTests {
  private func run(
    _ folder: TemporaryFolder, _ text: String, overwrites: Bool = false
  ) throws -> JobSummary {
    let input = try folder.write("text", text)
    var configuration = JobConfiguration(
      job: "wordcount", inputs: [input], output: folder.file("out"))
    configuration.overwrites = overwrites
    return try MapReduce.run(configuration, jobs: .samples, logger: quiet)
  }

  @Test("it holds parts, a manifest with their digests and the success marker")
  func manifest() throws {
    let folder = try TemporaryFolder()
    let summary = try run(folder, "b a b")
    #expect(
      Files.entries(in: folder.file("out"))
        == ["_MANIFEST", "_SUCCESS", "part-00000", "part-00001", "part-00002", "part-00003"])
    #expect(try outputLines(folder.file("out")) == Array("a\t1\nb\t2\n".utf8))
    #expect(summary.outputRecords == 2 && summary.outputBytes == 8)
    let manifest = String(
      decoding: try shell("cat '\(folder.file("out"))/_MANIFEST'"), as: UTF8.self)
    let lines = manifest.split(separator: "\n")
    #expect(lines[0] == "cyclades-mapreduce 1" && lines[1] == "job\twordcount")
    #expect(lines.count == 6)
    // The XXH3-64 of no bytes at all.
    #expect(lines.contains { $0.hasSuffix("\t0\t0\txxh3:2d06800538d394c2") })
  }

  @Test("the output of an earlier job is replaced only when that is asked for")
  func reuse() throws {
    let folder = try TemporaryFolder()
    _ = try run(folder, "one two three")
    #expect {
      try run(folder, "four")
    } throws: { "\($0)".contains("holds the output of an earlier job") }
    #expect(
      try outputLines(folder.file("out")) == Array("one\t1\nthree\t1\ntwo\t1\n".utf8))
    _ = try run(folder, "four", overwrites: true)
    #expect(try outputLines(folder.file("out")) == Array("four\t1\n".utf8))
  }

  @Test(
    "a job whose input is in its output folder is refused before any is removed",
    arguments: ["out", "out/part-*", "link", "."])
  func inputInside(input: String) throws {
    let folder = try TemporaryFolder()
    _ = try run(folder, "one two three")
    _ = try shell("ln -s out '\(folder.file("link"))'")
    var configuration = JobConfiguration(
      job: "pagerank", inputs: [folder.file(input)], output: folder.file("out"))
    configuration.overwrites = true
    for rounds in [1, 2] {
      #expect {
        try MapReduce.run(rounds: rounds, of: configuration, jobs: .samples) {
          try MapReduce.run($0, jobs: .samples, logger: quiet)
        }
      } throws: { "\($0)".contains("is in the output folder '\(folder.file("out"))'") }
    }
    #expect(
      try outputLines(folder.file("out")) == Array("one\t1\nthree\t1\ntwo\t1\n".utf8))
    #expect(Files.entries(in: folder.path) == ["link", "out", "text"])
  }

  @Test("an output that the next job would take for input is refused; what is passed over is not")
  func outputInside() throws {
    let folder = try TemporaryFolder()
    _ = try shell("mkdir '\(folder.file("in"))'")
    try folder.write("in/text", "one two")
    for (output, isRefused) in [
      ("in/out", true), ("in/out/", true), ("in/_out", false), ("in-out", false),
    ] {
      let configuration = JobConfiguration(
        job: "wordcount", inputs: [folder.file("in")], output: folder.file(output)
      ).with { $0.overwrites = true }
      for rounds in [1, 2] {
        let result = Result {
          try MapReduce.run(rounds: rounds, of: configuration, jobs: .samples) {
            try MapReduce.run($0, jobs: .samples, logger: quiet)
          }
        }
        if isRefused {
          #expect { try result.get() } throws: { "\($0)".contains("would be in the input folder") }
        } else {
          _ = try result.get()
        }
      }
    }
    #expect(Files.entries(in: folder.file("in")) == ["_out", "text"])
  }

  @Test(
    "an output that a pattern of input stands for is refused",
    arguments: [
      ("in/*", "in/out", true), ("in/*", "in/out/deeper", true), ("in/*", "in/_out", false),
      ("in/*", "in/out/_deeper", false), ("in/*", "out", false), ("in/*.csv", "in/out", false),
      ("*/text*", "in/text2", true), ("*/text*", "in", false), ("in", "in/out", true),
      ("in/[a-z]*/", "in/out/", true),
    ])
  func outputInPattern(input: String, output: String, isRefused: Bool) throws {
    let folder = try TemporaryFolder()
    _ = try shell("mkdir -p '\(folder.file("in/out"))'")
    try folder.write("in/text", "one two")
    let result = Result {
      try OutputFolder.check(folder.file(output), isOutside: [folder.file(input)])
    }
    #expect(((try? result.get()) == nil) == isRefused, "\(result)")
  }

  @Test("a folder with anything else in it is refused and left alone")
  func foreign() throws {
    let folder = try TemporaryFolder()
    _ = try run(folder, "one")
    try folder.write("out/notes", "mine")
    #expect {
      try run(folder, "two")
    } throws: { ($0 as? MapReduceError)?.code == .output && "\($0)".contains("not empty") }
    #expect(try outputLines(folder.file("out")) == Array("one\t1\n".utf8))
    _ = try shell("rm -r '\(folder.file("out"))'; mkdir '\(folder.file("out"))'")
    try folder.write("out/part-00000", "not ours")
    #expect(throws: MapReduceError.self) { try run(folder, "two") }
  }

  @Test("two jobs cannot write into one folder")
  func concurrent() throws {
    let folder = try TemporaryFolder()
    let first = try OutputFolder(claiming: folder.file("out"), job: "first", overwrites: false)
    #expect {
      try OutputFolder(claiming: folder.file("out"), job: "second", overwrites: false)
    } throws: { "\($0)".contains("another job is writing") }
    first.discard()
    _ = try OutputFolder(claiming: folder.file("out"), job: "second", overwrites: false)
  }

  @Test("what somebody else puts into the folder while its job waits stays there")
  func laterFiles() throws {
    let folder = try TemporaryFolder()
    let output = try OutputFolder(claiming: folder.file("out"), job: "words", overwrites: false)
    for name in ["notes", "part-00000", "part-00001", ".part-00002.0.tmp"] {
      try folder.write("out/\(name)", "")
    }
    let part = PartInfo(byteCount: 0, recordCount: 0, digest: 0)
    #expect(try output.clear(keeping: [0: .init(attempt: 0, info: part)]) == [0])
    #expect(Files.entries(in: folder.file("out")) == ["_JOB", "notes", "part-00000"])
  }

  @Test("a job that starts just as another ends does not touch its output")
  func justEnded() async throws {
    let folder = try TemporaryFolder()
    for round in 0..<50 {
      let path = folder.file("out\(round)")
      let first = try OutputFolder(claiming: path, job: "first", overwrites: false)
      try folder.write("out\(round)/part-00000", "done")
      async let end = blocking {
        // Again and again, until the output is seen to be there.
        while true {
          do {
            _ = try OutputFolder(claiming: path, job: "second", overwrites: false)
            return "taken"
          } catch  where "\(error)".contains("holds the output of an earlier job") {
            return "refused"
          } catch {}
        }
      }
      try first.complete(job: "first", arguments: [], parts: [], badRecords: [])
      #expect(try await end == "refused")
      #expect(Files.entries(in: path) == ["_MANIFEST", "_SUCCESS", "part-00000"])
    }
  }

  @Test("a job that fails leaves nothing behind")
  func failure() throws {
    let folder = try TemporaryFolder()
    let configuration = JobConfiguration(
      job: "fails", inputs: [try folder.write("text", "a\n")], output: folder.file("out"))
    var jobs = JobRegistry()
    jobs.register(FailingJob.self)
    #expect(throws: MapReduceError.self) {
      try MapReduce.run(configuration, jobs: jobs, logger: quiet)
    }
    #expect(Files.entries(in: folder.path) == ["text"])
  }

  @Test("a cancelled job throws and leaves nothing behind")
  func cancelled() throws {
    let folder = try TemporaryFolder()
    let configuration = JobConfiguration(
      job: "wordcount", inputs: [try folder.write("text", "a\n")], output: folder.file("out"))
    let cancellation = JobCancellation()
    cancellation.cancel()
    #expect {
      try MapReduce.run(
        configuration, jobs: .samples, logger: quiet, cancellation: cancellation)
    } throws: { ($0 as? MapReduceError)?.code == .cancelled }
    #expect(Files.entries(in: folder.path) == ["text"])
  }
}

/// Throws on every record.
struct FailingJob: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = "fails"
  init(arguments: [String]) {}
  func map(_ record: RawSpan, into output: inout Emitter<ByteString, Int>) throws {
    throw TestFailure("no record is good enough")
  }
}
