import Testing

@testable import CycladesCommand
@testable import CycladesTools

@Suite("URLs of source servers")
struct RedisURLTests {
  @Test(
    "user, host and port are read as by redis-cli",
    arguments: [
      ("redis://h:1", nil, "h", 1), ("redis://a%20b@h:1/0", "a b", "h", 1),
      ("redis://u:@[::1]:1/", "u", "::1", 1), ("rediss://[::1]/15", nil, "::1", 6379),
      (" Valkey://h\n", nil, "h", 6379),
    ] as [(String, String?, String, Int)])
  func parts(text: String, user: String?, host: String, port: Int) throws {
    let url = try #require(try RedisURL(text))
    #expect(url.user == user && url.host == host && url.port == port)
    #expect(url.usesTLS == text.hasPrefix("rediss"))
  }

  @Test(
    "a URL that is malformed or has a password is refused without being quoted",
    arguments: [
      "redis://u:secret", "redis://:secret@", "redis://h:1/secret", "redis://h?password=secret",
      "redis://h?password=a@secret", "http://u:secret@h", "redis://u:secret@h:65536",
      "redis://:secret@h", "redis://u:a:secret@c/d@h:1/", "redis://secret@h",
    ])
  func malformed(text: String) {
    let error = #expect(throws: (any Error).self) { try RedisURL(text)?.credentials(nil) }
    #expect(!String(describing: error).contains("secret"))
  }

  @Test(
    "passwords are removed from messages that quote an argument",
    arguments: [
      ("redis://u:se@cret@h:1", "redis://***@h:1"), ("--to=redis://secret@h", "--to=redis://***@h"),
      ("u:secret@h", "***@h"), ("redis://h?password=secret", "redis://h?***"),
      ("backup@monday.rdb", "backup@monday.rdb"),
    ])
  func redaction(argument: String, shown: String) {
    #expect(Redaction.hidingPasswords(in: "'\(argument)'", arguments: [argument]) == "'\(shown)'")
  }
}
