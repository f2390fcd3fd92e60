import CycladesClient
import CycladesPaxos
import CycladesTransport
import FoundationEssentials
import Logging
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Users")
  struct UsersTests {
    /// A file that is gone after the test.
    private final class File: Sendable {
      let path = FileManager.default.temporaryDirectory.path + "/users-\(UUID().uuidString)"

      init(_ text: String) throws { try write(text) }

      deinit { try? FileManager.default.removeItem(atPath: path) }

      func write(_ text: String) throws {
        try text.write(toFile: path, atomically: true, encoding: .utf8)
      }
    }

    /// What Valkey answers to the same user, but for scripts and SORT.
    @Test("a user may do what its rules say, and is told what not")
    func rules() throws {
      let file = try File(
        """
        # the ones without a name
        user default off
        user alice on >pw ~app:* %R~ro:* %W~wo:* &news:* +@read +set +config|get +copy +publish \
        +subscribe +psubscribe +multi +exec +acl|whoami +sort +client -client|kill
        """)
      let server = try FakeServer { $0.usersFile = file.path }
      defer { server.stop() }
      let client = try server.client()
      #expect(try client.ask("GET", "app:1").isError("NOAUTH"))
      #expect(try client.ask("AUTH", "pw").isError("WRONGPASS"))
      #expect(try client.ask("AUTH", "alice", "px").isError("WRONGPASS"))
      #expect(try client.ask("AUTH", "alice", "pw") == .ok)
      #expect(try client.ask("ACL", "WHOAMI") == .bulk("alice"))
      let allowed = [
        "SET app:1 2", "GET app:1", "GET ro:1", "SET wo:1 1", "TYPE wo:1", "COPY ro:1 wo:2",
        "CONFIG GET port", "PUBLISH news:1 x", "SORT app:1 BY nosort", "CLIENT ID", "CLIENT LIST",
        "CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES", "CLIENT TRACKINGINFO",
        "CLIENT TRACKING OFF",
      ]
      for request in allowed {
        let reply = try client.ask(all: request.split(separator: " ").map(String.init))
        #expect(!reply.isError("NOPERM"), "\(request)")
      }
      let refusals = [
        ("GET other", "access a key"),
        ("SET ro:1 2", "access a key"),
        ("GET wo:1", "access a key"),
        ("COPY wo:1 wo:2", "access a key"),
        ("MGET app:1 x", "access a key"),
        ("SORT app:1 STORE ro:1", "access a key"),
        ("DEL app:1", "run the 'del' command"),
        ("CONFIG SET maxmemory 1", "run the 'config|set' command"),
        ("SET wo:1 1 GET", "access a key"),
        ("CLIENT KILL ID 7", "run the 'client|kill' command"),
        ("ACL LIST", "run the 'acl|list' command"),
        ("PUBLISH foo 1", "access a channel"),
        ("SUBSCRIBE news:1 foo", "access a channel"),
        ("PSUBSCRIBE news:1*", "access a channel"),
        ("CYCLADES EXPORT 0", "run the 'cyclades|export' command"),
        ("CYCLADES ALL FLUSHALL", "run the 'flushall' command"),
        ("CYCLADES ONCE 1 1 1 DEL app:1", "run the 'del' command"),
        ("CYCLADES ONCE 1 1 1 EXEC 1 3 SET other 1", "access a key"),
      ]
      for (request, text) in refusals {
        let reply = try client.ask(all: request.split(separator: " ").map(String.init))
        let who = text.hasPrefix("run") ? "User alice has no" : "No"
        #expect(reply == .error("NOPERM \(who) permissions to \(text)"), "\(request)")
      }
      #expect(try client.ask("CONFIG", "NOTHING").isError("ERR unknown subcommand"))
      for pattern in ["x*", "x*\u{301}"] {
        #expect(try client.ask("SORT", "app:1", "BY", pattern).isError("NOPERM"))
      }
      #expect(try client.ask("MULTI") == .ok)
      #expect(try client.ask("SET", "x", "1").isError("NOPERM"))
      #expect(try client.ask("EXEC").isError("EXECABORT"))
    }

    @Test("who may do nothing dangerous does not hold up the others")
    func dangerous() throws {
      let file = try File("user default on nopass ~* &* +@all -@dangerous")
      let server = try FakeServer { $0.usersFile = file.path }
      defer { server.stop() }
      let client = try server.client()
      #expect(try client.ask("CLIENT", "ID") == .integer(1))
      for words in [["PAUSE", "1"], ["UNPAUSE"], ["UNBLOCK", "1"], ["KILL", "TYPE", "normal"]] {
        #expect(try client.ask(all: ["CLIENT"] + words).isError("NOPERM"))
      }
    }

    @Test("a user may start a script whatever its commands, which are checked one by one")
    func scripts() throws {
      let file = try File(
        """
        user default on nopass ~* &* +@all
        user free on nopass ~* +@all -@dangerous
        user bound on nopass ~a* +@all
        user reader on nopass ~* +@read +eval
        user careful on nopass ~* +@all -@write
        user listener on nopass &* +@pubsub
        """)
      let server = try FakeServer { $0.usersFile = file.path }
      defer { server.stop() }
      let client = try server.client()
      func dryRun(_ user: String, _ command: String = "EVAL") throws -> String? {
        let reply = try client.ask("ACL", "DRYRUN", user, command, "return 1", "1", "a")
        return reply == .ok ? nil : reply.text
      }
      #expect(try dryRun("free") == nil && dryRun("bound") == nil)
      #expect(try dryRun("reader") == nil && dryRun("careful") == nil)
      #expect(try dryRun("listener")?.contains("to run the 'eval' command") == true)
      for name in ["EVAL_RO", "EVALSHA_RO", "FCALL_RO"] {
        #expect(try dryRun("careful", name) == nil, "\(name)")
      }
      #expect(try client.ask("ACL", "DRYRUN", "listener", "PUBSUB", "NUMSUB") == .ok)
      #expect(try client.ask("ACL", "DRYRUN", "careful", "FUNCTION", "LIST") == .ok)
      #expect(try client.ask("ACL", "DRYRUN", "careful", "FUNCTION", "LOAD", "x") != .ok)
      #expect(
        try client.ask("ACL", "DRYRUN", "nobody", "GET", "a")
          == .error("ERR User 'nobody' not found"))
    }

    @Test(
      "scripts of those who may not use all keys keep to theirs, in whatever form they are sent")
    func keysOfScripts() throws {
      let file = try File(
        """
        user default on nopass ~* &* +@all
        user bound on >pw ~a* &* +@all
        """)
      let server = try FakeServer(.init()) { $0.usersFile = file.path }
      defer { server.stop() }
      let client = try server.client()
      #expect(try client.ask("SET", "secret", "x") == .ok)
      #expect(try client.ask("AUTH", "bound", "pw") == .ok)
      for command in ["EVAL", "EVAL_RO", "EVALQUIET", "EVALKEYS", "EVALKEYS_RO"] {
        let reply = try client.ask(command, "return redis.call('get', 'secret')", "1", "a{secret}")
        #expect(reply.isError("ERR ACL failure in script:"), "\(command): \(reply)")
      }
    }

    @Test(
      "channels with slots belong to no database, and are no keys to who may not use all of these")
    func shardedChannels() throws {
      let users = try File("user default on nopass ~a* &* +@all")
      let server = try FakeServer { $0.usersFile = users.path }
      defer { server.stop() }
      let (listener, publisher) = (try server.client(), try server.client())
      #expect(try listener.ask("SELECT", "1") == .ok)
      #expect(
        try listener.ask("SSUBSCRIBE", "news")
          == .array([.bulk("ssubscribe"), .bulk("news"), .integer(1)]))
      #expect(try publisher.ask("SPUBLISH", "news", "x") == .integer(1))
      #expect(try listener.read() == .array([.bulk("smessage"), .bulk("news"), .bulk("x")]))
    }

    @Test("a script publishes only where its user may")
    func publishingScripts() throws {
      let file = try File(
        """
        user default on nopass ~* &* +@all -@dangerous
        user quiet on >pw ~* &other +@all
        user mute on >pw ~* &* +@all -publish
        """)
      let server = try FakeServer(.init()) { $0.usersFile = file.path }
      defer { server.stop() }
      let client = try server.client()
      func publish() throws -> Value {
        try client.ask("EVAL", "return redis.call('publish', 'news', 'x')", "0")
      }
      #expect(try publish() == .integer(0))
      for (index, name) in ["quiet", "mute"].enumerated() {
        #expect(try client.ask("AUTH", name, "pw") == .ok)
        #expect(try publish().isError("ERR ACL failure in script:"), "\(name)")
        let count = try client.ask("EVAL", "return redis.call('incr', 'a')", "1", "a")
        #expect(count == .integer(index + 1))
      }
    }

    @Test(
      "a file that says nothing of those without a name, or makes no sense, is refused with its line"
    )
    func badFiles() throws {
      let cases = [
        ("user a on nopass +@all", "does not define the default user"),
        ("user default off\n\nuser a on +foo", "line 3: unknown command 'foo'"),
        ("user default off\nuser a +@foo", "line 2: unknown category '@foo'"),
        ("user default off\nuser a -config|foo", "unknown command 'config|foo'"),
        ("user default on xyz", "line 1: 'xyz' is not a rule"),
        ("user default on %X~a", "is not of the form"),
        ("users", "has the form 'user NAME rule ...'"),
        ("user default on\nuser default off", "user 'default' is defined twice"),
        ("user default on #30c952", "a password is written as >password"),
        ("user default on +@all #\(String(repeating: "5e", count: 31))5z -del", "not as its hash"),
        ("user default off\nuser 'app on", "line 2: unbalanced quote"),
        ("user default off\nuser a on ~\"app:* +get", "line 2: unbalanced quote"),
        ("user default on >“secret”", "line 1: the line has typographic quotes"),
        ("user “default” off", "line 1: the line has typographic quotes"),
        ("user default on >sec\u{200B}ret", "line 1: the line has the invisible character U+200B"),
        ("user default on >secret\0", "line 1: the line has a NUL byte"),
        ("user default on >open sesame", "line 1: the word after the password is not a rule"),
        ("user default on > secret", "line 1: '>' needs a password"),
        ("user: default off", "line 1: a line has the form"),
        ("user Default off", "line 1: user names are case-sensitive"),
      ]
      for (text, message) in cases {
        let file = try File(text)
        let error = #expect(throws: ServerError.self) {
          try FakeServer { $0.usersFile = file.path }.stop()
        }
        #expect(error.map { "\($0)".contains(message) } == true, "\(text): \(error as Any)")
      }
    }

    @Test(
      "a users file may be written in several ways",
      arguments: [
        "\u{FEFF}user default off\r\nuser app on >secret ~app:* +get\r\n",
        "USER default OFF\nUser app On >secret ResetKeys ~app:* NoCommands +GET",
        "user = default off\nuser=app on >secret ~app:* +get",
        "user default off # nobody\nuser app on >secret ~app:* +get #it's read-only, no +set",
        "user 'default' off\nuser \"app\" on '>secret' \"~app:*\" '+get'",
        "user default off\nuser app on >'secret' %R~\"app:*\" +get",
      ])
    func spellings(text: String) throws {
      let file = try File(text)
      let server = try FakeServer { $0.usersFile = file.path }
      defer { server.stop() }
      let client = try server.client()
      #expect(try client.ask("GET", "app:1").isError("NOAUTH"))
      #expect(try client.ask("AUTH", "app", "Secret").isError("WRONGPASS"))
      #expect(try client.ask("AUTH", "app", "secret") == .ok)
      #expect(try client.ask("GET", "app:1") == .null)
      #expect(try client.ask("GET", "other").isError("NOPERM"))
      #expect(try client.ask("SET", "app:1", "1").isError("NOPERM"))
    }

    @Test("passwords keep their special characters, and quotes allow spaces")
    func passwords() throws {
      let literal = ["a#b", "#a", "it's", "'open", "a=b", "x\"", "\"quoted\"", "Zürich;", "a\\"]
      let file = try File(
        "user default off\nuser literal on \(literal.map { ">" + $0 }.joined(separator: " "))\n"
          + "user spaced on >\"two # words\" '>it is' # comment")
      let server = try FakeServer { $0.usersFile = file.path }
      defer { server.stop() }
      let client = try server.client()
      for password in literal { #expect(try client.ask("AUTH", "literal", password) == .ok) }
      #expect(try client.ask("AUTH", "literal", "a").isError("WRONGPASS"))
      #expect(try client.ask("AUTH", "spaced", "two # words") == .ok)
      #expect(try client.ask("AUTH", "spaced", "it is") == .ok)
      #expect(try client.ask("AUTH", "spaced", "two").isError("WRONGPASS"))
    }

    @Test("who connects after the anonymous user was switched off has to log in")
    func anonymousOff() throws {
      let file = try File("user default on nopass ~* &* +@all")
      let server = try FakeServer { $0.usersFile = file.path }
      defer { server.stop() }
      #expect(try server.client().ask("SET", "k", "1") == .ok)
      try file.write("user default off\nuser a on >one ~* +@all")
      let client = try server.client()
      client.pause(milliseconds: 1100)
      #expect(try server.client().ask("SET", "k", "1").isError("NOAUTH"))
    }

    @Test(
      "a changed file holds for who logs in then, and ends the connections of those that it changes",
      .timeLimit(.minutes(1)))
    func renewal() throws {
      let others = "user default off\nuser b on >one ~* +@all\n"
      let file = try File(others + "user a on >one ~* +@all\nuser leaked on >one ~* +@all")
      let date = try #require(
        try FileManager.default.attributesOfItem(atPath: file.path)[.modificationDate] as? Date)
      let server = try FakeServer { $0.usersFile = file.path }
      defer { server.stop() }
      let connections = try ["b", "a", "leaked"].map { name in
        let client = try server.client()
        #expect(try client.ask("AUTH", name, "one") == .ok)
        return client
      }
      try file.write(others + "user a on >two ~* +get")
      // As if both were written within one step of the file system's clock.
      try FileManager.default.setAttributes([.modificationDate: date], ofItemAtPath: file.path)
      let new = try server.client()
      var answer = try new.ask("AUTH", "a", "two")
      for _ in 0..<100 where answer != .ok {
        new.pause(milliseconds: 100)
        answer = try new.ask("AUTH", "a", "two")
      }
      #expect(answer == .ok)
      #expect(try new.ask("SET", "k", "1").isError("NOPERM"))
      #expect(connections[1].isClosed() && connections[2].isClosed())
      try file.write("nonsense")
      new.pause(milliseconds: 1100)
      #expect(try new.ask("AUTH", "a", "two") == .ok)
      #expect(try connections[0].ask("SET", "k", "1") == .ok)
    }
  }
}
