import CycladesMapReduce
import ArgumentParser
import CycladesServer
import CycladesStore
import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesCommand
@testable import CycladesCommandTests

extension SettingsFileTests {
  @Test("choices are case-insensitive, and lists may have spaces")
  func choices() throws {
    let scratch = try Scratch()
    let text = """
      id = 1
      peers = 1 = 127.0.0.1:1, 2=127.0.0.1:2
      listen 127.0.0.1:3
      plain 127.0.0.1:4
      data \(scratch.root)/store
      Max-Memory 1.5GB
      max-memory-policy AllKeys-LRU
      IO Epoll
      leaders CLIENTS
      log-level Debug
      announce-host [::1]
      notify-keyspace-events Ex
      """
    let path = try scratch.write("conf", text.utf8)
    let settings = try SettingsSource(flags: ServeSettings.parse([]), config: path).settings
    let configuration = try settings.serverConfiguration()
    #expect(configuration.maximumMemoryBytes == 3 << 29)
    #expect(configuration.memoryPolicy == .allKeysLRU && configuration.reactor.io == .epoll)
    #expect(configuration.leadsNearClients && configuration.peers.count == 2)
    #expect(configuration.announcedHost == "::1" && configuration.keyspaceEvents == "Ex")
    #expect(try settings.parsedLogLevel() == .debug)
  }

  @Test(
    "a bad value is traced to its line", .timeLimit(.minutes(1)),
    arguments: [
      "max-memory 1,5GB", "max-clients 10,000", "request-timeout 4s", "request-timeout 0",
      "shards 3", "zone east coast",
      "io smoke", "log-level loud", "lease 5", "evict-after -1", "max-value 1GB", "listen nowhere",
      "notify-keyspace-events yes", "password-file /nonexistent", "tls-client-roots roots.pem",
    ])
  func badValue(line: String) async throws {
    let scratch = try Scratch()
    let path = try scratch.write("conf", "data \(scratch.root)/store\n\n\(line)\n".utf8)
    let message = await failure { try RecoverCommand.parse(["--config", path]).run() }
    #expect(message.hasPrefix("\(path), line 3: "), "\(message)")
  }

  // The working directory and HOME are those of a process of its own.
  @Test("a folder with a mistaken name is named, and the advice works", .timeLimit(.minutes(1)))
  func misnamedFolders() async {
    await #expect(processExitsWith: .success) {
      let cases = [
        ("data = store", "= store"), ("data =store", "=store"), ("data 'store'", "'store'"),
        ("data ~/store", "~/store"), ("data \"~/store\"", "~/store"),
        ("data = \"store\" # big", "= \"store\""), ("data \"store\" # a \"b\" c", "\"store\""),
        ("data “store”", "“store”"), ("data \"store", "\"store"),
        ("data store ; big", "store ; big"),
        ("data $HOME/store", "$HOME/store"), ("data store", "= store"), ("DATA=store", "'store'"),
      ]
      for (line, name) in cases {
        let scratch = try Scratch()
        try #require(FileManager.default.changeCurrentDirectoryPath(scratch.root))
        unsafe setenv("HOME", scratch.path("home"), 1)
        try scratch.write("\(name)/superblock", [1])
        try scratch.write("conf", "\(line)\nplain 127.0.0.1:0".utf8)
        let served = await failure { try await ServeCommand.parse(["--config", "conf"]).run() }
        let recovered = await failure { try RecoverCommand.parse(["--config", "conf"]).run() }
        try #require(served == recovered && served.hasPrefix("conf, line 1: "), "\(served)")
        try #require(served.contains("folder \"\(scratch.path(name))\""), "\(served)")
        try #require(!FileManager.default.fileExists(atPath: "store"))
        let advice = try #require(served.components(separatedBy: "with the line: ").last)
        let kept = try ConfigurationFile(text: advice, path: "f", names: ServeSettings.names)
        try #require(kept.arguments == ["--data", scratch.path(name)], "\(advice)")
      }
    }
  }
}
