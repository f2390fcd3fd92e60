import ArgumentParser
import CycladesReplication
import CycladesTools
import CycladesTransport
import FoundationEssentials
import Logging
import Testing

@testable import CycladesCommand
@testable import CycladesServer
@testable import CycladesCommandTests

/// Writing a setting's default, as docs/server/settings.md gives it, must change nothing.
struct DefaultSettingsTests {
  private static let required = [
    "id": "1", "data": "data", "listen": "10.0.0.1:7001", "plain": "10.0.0.1:7101",
    "sentinel": "10.0.0.1:7301", "peers": "1=10.0.0.1:7201",
  ]
  /// The defaults that follow from those.
  private static let derived = [
    "peer-listen": "10.0.0.1:7201", "announce-host": "10.0.0.1", "announce-port": "7001",
    "announce-plain-port": "7101", "announce-sentinel-port": "7301",
    "io": ReactorConfiguration().io.rawValue,
  ]

  /// The default of a setting; `nil` if it cannot be written.
  private func documentedDefault(of name: String) throws -> String? {
    let page = URL(filePath: #filePath).appending(path: "../../../../docs/server/settings.md")
      .standardized
    let lines = try String(contentsOf: page, encoding: .utf8).split(separator: "\n")
    let row = try #require(lines.first { $0.hasPrefix("| `\(name)` |") })
    let word = row.split(separator: "|")[1].split(separator: " ")[0]
    if ["none", "no", "a", "one"].contains(word) || word.hasPrefix("`$") { return nil }
    return Self.derived[name] ?? word.filter { $0 != "`" }
  }

  /// The lines that describe all that the flags decide.
  private func effects(of flags: [String: String]) throws -> [Substring] {
    let settings = try ServeSettings.parse(flags.map { "--\($0)=\($1)" })
    var server = try settings.serverConfiguration()
    var text = "\(try settings.parsedLogLevel()) \(settings.monitoring.logFormat ?? "text")\n"
    dump(server.makeHostConfiguration(try server.makeShardMap()), to: &text)
    dump((server.reactorForValues, server.replyBytesMax), to: &text)
    // The host's configuration has the effects of these.
    server.peerListen = nil
    server.spareShards = nil
    server.announcedHost = server.announcedHost ?? "10.0.0.1"
    server.announcedPort = server.announcedPort ?? server.clusterListen.port
    server.announcedPlainPort = server.announcedPlainPort ?? server.plainListen.port
    server.announcedSentinelPort = server.announcedSentinelPort ?? server.sentinelListen?.port
    dump(server, to: &text)
    return text.split(separator: "\n")
  }

  @Test func everySetting() throws {
    let unset = try effects(of: Self.required)
    var count = 0
    for name in ServeSettings.names where Self.required[name] == nil {
      guard let value = try documentedDefault(of: name) else { continue }
      let changes = try effects(of: Self.required.merging([name: value]) { $1 })
        .difference(from: unset)
      #expect(changes.isEmpty, "--\(name) \(value)")
      count += 1
    }
    #expect(count >= 20)
  }

  @Test func aLowerValueLimitDoesNotSlowFailovers() throws {
    let lines = try [Self.required, Self.required.merging(["max-value": "256MB"]) { $1 }].map {
      try #require(try effects(of: $0).first { $0.contains("expectedCommandBytesMax") })
    }
    #expect(lines[0] == lines[1])
  }
}
