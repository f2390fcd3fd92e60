import ArgumentParser
import Testing

@testable import CycladesCommand
@testable import CycladesTools
@testable import CycladesCommandTests

extension HelpTests {
  @Test(
    "the request timeout has two names, as a flag and in the file",
    arguments: ["request-timeout", "patience"])
  func requestTimeout(name: String) throws {
    let scratch = try Scratch()
    let path = try scratch.write("conf", "\(name) 2.5".utf8)
    func timeout(_ flags: [String], config: String?) throws -> Double? {
      try SettingsSource(flags: ServeSettings.parse(flags), config: config)
        .settings.clients.requestTimeout
    }
    #expect(try timeout(["--\(name)", "1.5"], config: nil) == 1.5)
    #expect(try timeout([], config: path) == 2.5)
    #expect(try timeout(["--request-timeout", "7"], config: path) == 7)
    #expect(try timeout(["--patience", "7"], config: path) == 7)
  }
}
