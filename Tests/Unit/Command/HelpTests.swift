import ArgumentParser
import CycladesMapReduce
import Testing

@testable import CycladesCommand
@testable import CycladesTools

@Suite("Help and option aliases")
struct HelpTests {
  /// The long names that the help lists first for each option, by section.
  private func sections(of command: (some ParsableCommand).Type) -> [String: [String]] {
    var sections: [String: [String]] = [:]
    var title = ""
    for line in command.helpMessage(columns: 80).split(separator: "\n") {
      if line.first != " ", line.last == ":" { title = String(line.dropLast()) }
      guard line.hasPrefix("  --") else { continue }
      let name = line.dropFirst(4).prefix { $0 != " " && $0 != "," }
      sections[title, default: []].append(String(name))
    }
    return sections
  }

  @Test("serve --help lists every setting once, under its topic")
  func serveGroups() {
    let sections = sections(of: ServeCommand.self)
    let topics = [
      "NODE": "data", "CLUSTER": "join", "CLIENTS": "request-timeout", "MEMORY": "max-memory",
      "SECURITY": "tls-key", "MONITORING": "http", "TUNING": "reactors",
    ]
    for (title, name) in topics { #expect(sections[title]?.contains(name) == true, "\(title)") }
    #expect(topics.keys.flatMap { sections[$0] ?? [] }.sorted() == ServeSettings.names.sorted())
  }

  @Test(
    "a file cannot set the timeout twice, nor Redis' idle timeout",
    arguments: [
      ("request-timeout 1\nrequest-timeout 2", "f, line 2: 'request-timeout' is set twice"),
      ("timeout 300", "f, line 1: unknown setting 'timeout'"),
    ])
  func refusedTimeouts(text: String, message: String) {
    #expect {
      try ConfigurationFile(text: text, path: "f", names: ServeSettings.names)
    } throws: {
      "\($0)" == message
    }
  }

  @Test("the driver's address is a flag of every job")
  func driver() throws {
    let words = ["--output", "out", "--input", "in"]
    let command = try WordCountCommand.parse(words + ["--driver", "127.0.0.1:9"])
    #expect(command.flags.options.driver == "127.0.0.1:9")
    #expect(WordCountCommand.helpMessage().contains("--driver"))
    #expect(throws: (any Error).self) {
      try WordCountCommand.parse(words + ["--home", "127.0.0.1:9"])
    }
  }
}
