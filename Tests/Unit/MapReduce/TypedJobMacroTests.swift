#if Macros
  import CycladesState
  import FoundationEssentials
  import Testing

  @testable import CycladesMapReduce

  private protocol Visit: Codable, Sendable { var page: String { get } }

  private struct PlainVisit: Visit {
    var page: String, userId: Int, note: String?, time: Date?, share: Double?, paid: Bool?,
      size: UInt8?
  }

  @FastCodable private struct FastVisit: Visit {
    var page: String, userId: Int, note: String?, time: Date?, share: Double?, paid: Bool?,
      size: UInt8?
  }

  private struct Collect<Row: Visit>: TypedJob {
    static var name: String { "collect" }

    init(arguments: [String]) {}
    func map(_ row: Row, emit: (String, Row) throws -> Void) throws { try emit(row.page, row) }
    func reduce(_ page: String, _ rows: some Sequence<Row>) -> [Row] { Array(rows) }
  }

  @Suite("Typed jobs with the macro")
  struct TypedJobMacroTests {
    /// The output or the error, which must be the same without the macro.
    private func run(_ text: String) throws -> String {
      let folder = try TemporaryFolder()
      var job = JobConfiguration(
        job: "collect", inputs: [try folder.write("in", text)], output: folder.file("out"))
      job.overwrites = true
      job.table.absentProperties = ["note", "time", "share", "paid", "size"]
      var registries = [JobRegistry(), JobRegistry()]
      registries[0].register(Collect<PlainVisit>.self)
      registries[1].register(Collect<FastVisit>.self)
      let outcomes = registries.map { jobs in
        do {
          _ = try MapReduce.run(job, jobs: jobs, logger: quiet)
          return try MapReduce.lines(of: job.output).joined(separator: "\n")
        } catch {
          return "\(error)".replacing("FastVisit", with: "PlainVisit")
        }
      }
      #expect(
        outcomes[0].utf8.elementsEqual(outcomes[1].utf8), "\(outcomes.map { $0.prefix(400) })")
      return outcomes[1]
    }

    @Test("packed values keep the order of the input")
    func order() throws {
      let rows = (0..<6000).map {
        "\($0 % 2 == 0 ? $0 % 6 : $0 % 700),x,\($0),\(String(repeating: "n", count: $0 % 50 == 0 ? $0 : 50))"
      }
      let output = try run("Page,unused,User ID,note\n" + rows.joined(separator: "\n"))
      #expect(output.split(separator: "\n").count == 353)
    }

    @Test(
      "cells and errors are those of Decodable",
      arguments: [
        ("page;user_id;time;share;paid\na;1;2024-02-29 23:59:59;0,5;yes\n", "2024-02-29T23:59:59Z"),
        ("page,user_id,time\na,1,1900-03-01\n", "1900-03-01T00:00:00Z"),
        ("page,user_id,size\na,1,256\n", #"column "size" has "256""#),
        ("page,other\na,1\n", #"no column "userId""#),
      ])
    func cells(text: String, expected: String) throws { #expect(try run(text).contains(expected)) }

    @Test(
      "a line of JSON means the same with the macro",
      arguments: [
        #""note":"""#, #""note":null"#, #""note":"NA""#, #""note":5"#, #""note":"e\u0301\n""#,
        #""share":-0.0"#,
        #""share":1e3"#, #""share":"1""#, #""paid":true"#, #""paid":"true""#, #""size":1.0"#,
        #""time":"2024-12-31T10:00:00Z""#, #""time":"2024-12-31""#,
      ])
    func json(member: String) throws {
      let first = #"{"page":"a","userId":1,"note":"n","time":null,"share":1,"paid":false,"size":1}"#
      _ = try run(first + "\n" + #"{"page":"b","userId":2,\#(member)}"#)
    }
  }
#endif
