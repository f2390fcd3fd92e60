import CycladesMapReduce
import ArgumentParser
import CycladesServer
import CycladesStore
import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesCommand

@Suite("Settings files as people type them")
struct SettingsFileTests {
  func arguments(_ text: String) throws -> [String] {
    try ConfigurationFile(text: text, path: "f", names: ServeSettings.names).arguments
  }

  @Test(
    "these all mean the folder 'store'",
    arguments: [
      "data = store", "data=store", "data =store", "data 'store'", "data = \"store\"", "DATA store",
      "\u{FEFF}Data\tstore\r\n", "data = 'store' # it's big", "data \"store\" # the \"big\" one",
      "data \"store\" # was \"old\"", "data\u{A0}=\u{A0}store\u{A0}", "# caf\u{FFFD}\rdata store\r",
    ])
  func spellings(text: String) throws {
    #expect(try arguments(text) == ["--data", "store"])
  }

  @Test(
    "values keep their special characters",
    arguments: [
      ("data my store", "my store"), ("data a#1", "a#1"), ("data bob's disk", "bob's disk"),
      ("data /srv/a=b", "/srv/a=b"), ("data a~", "a~"), ("data ./~/a", "./~/a"),
      ("data \"'a'\"", "'a'"), ("data '\"a\"'", "\"a\""), ("data \"= a ; b\"", "= a ; b"),
      ("data \"my \"big\" disk\"", "my \"big\" disk"), ("data '$HOME'", "$HOME"),
      ("cluster $x#Y=", "$x#Y="), ("cluster ~a", "~a"), ("listen :7001", ":7001"),
      ("announce-host ::1", "::1"), ("peers=1=a:1", "1=a:1"), ("notify-keyspace-events \"\"", ""),
    ])
  func literals(text: String, value: String) throws {
    #expect(try arguments(text).last == value)
  }

  @Test("a path may begin with the home directory")
  func home() throws {
    let home = try #require(homeDirectory(of: nil))
    for name in ["data", "users-file", "password-file", "tls-key"] {
      for value in ["~/no such", "\"~/no such\"", "= '~/no such'"] {
        #expect(try arguments("\(name) \(value)") == ["--\(name)", home + "/no such"])
      }
    }
    #expect(try arguments("data ~root/no such").last == "/root/no such")
  }

  @Test(
    "other syntax is refused with file, line and cause",
    arguments: [
      ("data: store", "':' does not separate"), ("data : store", "begins with ':'"),
      ("data == store", "begins with '='"), ("data => store", "begins with '>'"),
      ("data \"store", "unbalanced quote"), ("data 'store\"", "unbalanced quote"),
      ("data store'", "unbalanced quote"), ("data \"a\" b", "after its closing quote"),
      ("data \"a\" \"b\"", "more than one pair"), ("data /srv/\"a b\"", "only a part"),
      ("data “store”", "typographic quote"), ("data my\u{A0}store", "U+00A0 (no-break space)"),
      ("data store\u{200B}", "U+200B"), ("da\u{200B}ta store", "U+200B"),
      ("data caf\u{FFFD}", "not UTF-8"), ("data store\0", "NUL"),
      ("data store ; big", "only '#'"), ("data store // big", "only '#'"),
      ("; big", "must begin with '#'"),
      ("data store# big", "not a comment"), ("data store;", "ends with ';'"),
      ("data my\\ store", "backslash"), ("data $HOME/store", "not expanded"),
      ("zone \"${ZONE}\"", "not expanded"), ("data ~nobody-at-all/a", "there is no user"),
      ("data =", "needs a value"), ("data ''", "needs a value"), ("[node]", "no sections"),
      ("max_memory 1GB", "Write 'max-memory VALUE'"), ("--data store", "Write 'data VALUE'"),
      ("ID = 2", "'id' is set twice"),
    ])
  func refusals(line: String, cause: String) async {
    let message = await failure { _ = try arguments("id 1\r\n" + line) }
    #expect(message.hasPrefix("f, line 2: ") && message.contains(cause), "\(message)")
  }

  @Test("an ambiguous path that exists keeps its meaning")
  func existingPath() throws {
    let scratch = try Scratch()
    try scratch.write("C# projects/superblock", [1])
    #expect(try arguments("data \(scratch.root)/C# projects").last == scratch.path("C# projects"))
  }

  @Test("sizes may have fractions, and keep the units of redis.conf")
  func sizes() {
    let sizes = [
      "1g": 1_000_000_000, "1gb": 1 << 30, "1.5GB": 3 << 29, "1.5 g": 1_500_000_000, "7": 7,
      "2GiB": 2 << 30, "512Mi": 512 << 20, ".5kb": 512, "1TB": 1 << 40, "0.1KB": 102, "3b": 3,
    ]
    for (text, bytes) in sizes { #expect(parseByteSize(text) == bytes, "\(text)") }
    let tooLarge = String(repeating: "9", count: 24) + "tb"
    for text in ["", "GB", ".GB", "1,5GB", "1.000", "1.2.3MB", "-1GB", "1e3", "1 000", tooLarge] {
      #expect(parseByteSize(text) == nil, "\(text)")
    }
  }

  @Test("a file without settings gets a warning")
  func emptyFile() throws {
    let scratch = try Scratch()
    func warning(_ text: String) throws -> String? {
      try SettingsSource(flags: ServeSettings.parse([]), config: scratch.write("c", text.utf8))
        .warning
    }
    #expect(try warning("# nothing\n") == scratch.path("c") + " has no settings")
    #expect(try warning("zone east") == nil)
  }

  @Test("a bad flag is not blamed on the line that it overrides")
  func badFlag() async throws {
    let scratch = try Scratch()
    let path = try scratch.write("conf", "data \(scratch.root)/store\nio epoll".utf8)
    let message = await failure { try RecoverCommand.parse(["--config", path, "--io", "x"]).run() }
    #expect(message.contains("--io: 'x'") && !message.contains("line"), "\(message)")
  }

  @Test("UTF-16 is refused; a password file may have a byte order mark and CRLF")
  func encodings() async throws {
    let scratch = try Scratch()
    func password(_ path: String) throws -> String? {
      var settings = try ServeSettings.parse(["--password-file", path])
      try settings.applyStandaloneDefaults()
      return try settings.serverConfiguration().password
    }
    #expect(try password(scratch.write("p", "\u{FEFF}'a # b' \r\n".utf8)) == "'a # b' ")
    let latin1 = try scratch.write("p", [0x63, 0xE9])
    #expect(await failure { _ = try password(latin1) }.contains("not UTF-8"))
    for encoding: String.Encoding in [.utf16, .utf16BigEndian, .utf16LittleEndian, .utf32] {
      let path = try scratch.write("wide", try #require("id 1\r\n".data(using: encoding)))
      let messages = [
        await failure { _ = try password(path) },
        await failure { _ = try ConfigurationFile(path: path, names: ServeSettings.names) },
      ]
      #expect(messages.allSatisfy { $0.contains("\(path), line 1: the file is encoded as UTF-16") })
    }
  }

  @Test("a misnamed folder is reported until it is moved, linked or overridden")
  func resolvedFolder() async {
    await #expect(processExitsWith: .success) {
      let scratch = try Scratch()
      try #require(FileManager.default.changeCurrentDirectoryPath(scratch.root))
      try scratch.write("conf", "data = store".utf8)
      func read(_ flags: String...) async -> String {
        await failure { _ = try SettingsSource(flags: ServeSettings.parse(flags), config: "conf") }
      }
      try scratch.write("= store/superblock", [1])
      try scratch.write("store/superblock", [2])
      try #require(await read().contains("which is not empty"))
      try #require(await read("--data", "elsewhere") == "")
      try scratch.run("rm -r store; ln -s '= store' store")
      try #require(await read() == "")
      try scratch.run("rm store; mv '= store' store")
      try #require(await read() == "")
    }
  }
}
