import ArgumentParser
import CycladesPaxos
import CycladesReplication
import Logging
import Testing

@testable import CycladesJobs
@testable import CycladesMapReduce

@Suite("The command line of a program of jobs", .timeLimit(.minutes(1)))
struct JobRoleTests {
  private func words(_ text: String) throws -> JobRole.Run {
    try JobRole.Run.parse(text.split(separator: " ").map(String.init))
  }

  @Test("options take one word, several or none")
  func options() throws {
    let words = try words(
      "grep --overwrite the --input a b --partitions 7 --input c --output o --format jsonl")
    let job = try words.configuration()
    #expect(job.job == "grep" && job.arguments == ["the"])
    #expect(job.inputs == ["a", "b", "c"] && job.output == "o")
    #expect(job.partitions == 7 && job.overwrites && job.format == .jsonLines && job.syncs)
    #expect(
      try self.words("shift -5 -x --input - --output o").configuration().arguments == ["-5", "-x"])
    for size in ["4096", "4GB"] {
      let sized = try self.words("grep --input a --output o --memory \(size)")
      #expect(try sized.configuration().memoryBytes == 4 << 30)
    }
  }

  @Test(
    "what makes no sense is one clear error",
    arguments: [
      ("grep --inputs a --output o", "unknown option '--inputs'; valid options: --absent, "),
      ("grep --input --output o", "Missing value for '--input"),
      ("grep --output", "Missing value for '--output"),
      ("grep --input a", "Missing expected argument '--output"),
      ("--input a --output o", "no job name given"),
      ("grep --input a --output o --partitions x", "'x' is invalid for '--partitions"),
      (
        "grep --input a --output o --format xml",
        "--format: unknown value 'xml'; valid values: text"
      ),
      ("grep --input a --output o --cluster here", "--cluster"),
      ("grep --input a --output o --driver here", "--driver: invalid address 'here'"),
      ("grep --input a --output o --home here", "unknown option '--home'"),
      ("grep --input a --output o --memory 4XB", "--memory: '4XB' is neither"),
    ])
  func nonsense(text: String, complaint: String) async throws {
    await #expect {
      try await JobProgram.run(
        text.split(separator: " ").map(String.init), jobs: JobRegistry.builtin.withStores,
        logger: Logger(label: "tests") { _ in SwiftLogNoOpLogHandler() })
    } throws: {
      ($0 as? MapReduceError)?.code == .usage && "\($0)".contains(complaint)
    }
  }

  @Test("nodes are listed by number, each once")
  func peers() throws {
    func replica(_ text: String) throws -> [UInt32] {
      try LedgerOptions.parse(text.split(separator: " ").map(String.init)).configuration().peers
        .keys.map(\.rawValue).sorted()
    }
    #expect(try replica("--ledger d --node 2 --peers 1=127.0.0.1:5,2=127.0.0.1:6") == [1, 2])
    for wrong in ["--peers 1=127.0.0.1:5", "--ledger d --peers x", "--ledger d --peers 1=a,1=b"] {
      #expect(throws: MapReduceError.self) { try replica(wrong) }
    }
  }
}
