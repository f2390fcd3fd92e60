import Testing

@testable import CycladesMapReduce

/// The jobs that ship, on input as people have it.
@Suite("Jobs that ship", .timeLimit(.minutes(2)))
struct ShippedJobTests {
  private func lines(
    _ job: String, _ arguments: [String] = [], of inputs: [String], in folder: TemporaryFolder
  ) throws -> [String] {
    var configuration = JobConfiguration(
      job: job, arguments: arguments, inputs: inputs, output: folder.file("out"))
    configuration.overwrites = true
    _ = try MapReduce.run(configuration, jobs: .samples, logger: quiet)
    return try MapReduce.lines(of: configuration.output).sorted()
  }

  @Test("different groups stay apart, whatever is in their fields")
  func groups() throws {
    let folder = try TemporaryFolder()
    let text = #"""
      "a,b",c,1
      a,"b,c",2
      "a,b","c",4
      "a ""b""",c,1
      a "b",c,1

      """#
    let input = try folder.write("text", text)
    #expect(
      try lines("groupby", [#"{"by":[0,1],"number":2}"#], of: [input], in: folder) == [
        #""a ""b""",c\#t2\#t2\#t1\#t1"#, #""a,b",c\#t2\#t5\#t1\#t4"#, #"a,"b,c"\#t1\#t2\#t2\#t2"#,
      ])
    // One alone is itself.
    #expect(
      try lines("groupby", [#"{"by":[0],"number":2}"#], of: [input], in: folder)
        == ["a \"b\"\t2\t2\t1\t1", "a\t1\t2\t2\t2", "a,b\t2\t5\t1\t4"].sorted())
  }

  @Test("sums are right beyond 64 bits")
  func largeSums() throws {
    let folder = try TemporaryFolder()
    let lines = [
      "a,9223372036854775807", "a,9223372036854775807", "b,-9223372036854775808", "b,-1",
    ]
    let input = try folder.write("text", lines.joined(separator: "\n"))
    #expect(
      try self.lines("groupby", [#"{"by":[0],"number":1}"#], of: [input], in: folder) == [
        "a\t2\t18446744073709551614\t9223372036854775807\t9223372036854775807",
        "b\t2\t-9223372036854775809\t-9223372036854775808\t-1",
      ])
  }

  @Test("an index has both of two files whose names look the same")
  func twins() throws {
    let folder = try TemporaryFolder()
    let files = try ["caf\u{E9}", "cafe\u{301}"].map { try folder.write($0, "word\n") }
    let index = try lines("index", of: files, in: folder)
    #expect(index.map { Array($0.utf8) } == [Array("word\t\(files[0]),\(files[1])".utf8)])
  }
}
