import ArgumentParser
import Testing

@testable import CycladesCommand
@testable import CycladesTools
@testable import CycladesCommandTests

extension HelpTests {
  @Test("the request timeout is a flag and a setting")
  func requestTimeout() throws {
    let scratch = try Scratch()
    let path = try scratch.write("conf", "request-timeout 2.5".utf8)
    func timeout(_ flags: [String], config: String?) throws -> Double? {
      try SettingsSource(flags: ServeSettings.parse(flags), config: config)
        .settings.clients.requestTimeout
    }
    #expect(try timeout(["--request-timeout", "1.5"], config: nil) == 1.5)
    #expect(try timeout([], config: path) == 2.5)
    #expect(try timeout(["--request-timeout", "7"], config: path) == 7)
    #expect(throws: (any Error).self) { try timeout(["--patience", "7"], config: path) }
  }
}
