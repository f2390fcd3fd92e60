import CycladesPaxos
import CycladesReplication
import CycladesStore
import FoundationEssentials
import Testing

@testable import CycladesServer

@Suite("ACL rules")
struct UserRulesTests {
  @Test("passwords are hashed with SHA-256")
  func hashes() {
    let vectors = [
      "": "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
      "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq":
        "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1",
    ]
    for (text, digits) in vectors { #expect(PasswordHash(of: Array(text.utf8)).digits == digits) }
  }

  @Test("rules take Redis' canonical form, which parses to the same, or fail with Redis' reason")
  func canonical() {
    let cases = [
      "+get,+set,+get,-@string,+GET,-set": "resetchannels -@all -@string +get -set",
      "%R~a,%W~a,%r~b,&c,&c,+config|get,+select|1,-config":
        "~a %R~b resetchannels &c -@all +select|1 -config",
      "~a,allkeys,allchannels,+get,allcommands,-shutdown": "~* &* +@all -shutdown",
      "(+get),clearselectors,(+set ~s*)": "resetchannels -@all (~s* resetchannels -@all +set)",
      ">p,<p,~a,reset": "resetchannels -@all", "<p": "noSuchPassword", "#abc": "badHash",
      "+foo": "unknownCommand", "-select|1": "unknownCommand", "(on)": "syntax", "%X~a": "syntax",
      "~*,~a": "afterAllKeys", "&*,&a": "afterAllChannels",
    ]
    for (given, expected) in cases {
      var (rules, result) = (UserRules(), "")
      do {
        for rule in given.split(separator: ",") { try rules.apply(Array(rule.utf8)) }
        result = rules.words.dropFirst(2).joined(separator: " ")
      } catch {
        result = "\(error)"
      }
      #expect(result == expected && UserRules(stored: rules.stored) == rules, "\(given): \(result)")
    }
    #expect(!UserRules(stored: Array("on\nnopass\n+@all\n-newcommand".utf8)).isOn)
  }

  @Test("the map stores users from version 3, by compare-and-swap, and in its snapshots")
  func map() throws {
    var map = ClusterMap(founders: [1], shardCount: 1)
    func apply(_ command: [UInt8]) -> [UInt8] {
      var reply = Reply()
      map.apply(command.rawSpan, ApplyContext(group: 1, slot: 1, time: 0), reply: &reply)
      return reply.bytes
    }
    let command = StoredUsers.command(for: [
      .init(name: [], old: nil, new: [0, 10, 32, 37, 255]), .init(name: [45], old: nil, new: []),
    ])
    #expect(apply(command).first == UInt8(ascii: "-") && map.users.revision == 0)
    _ = apply(Array("version 3".utf8))
    #expect(apply(command) == Array("+OK\r\n".utf8) && apply(command) == StoredUsers.conflictReply)
    #expect(map.users.definitions == [[]: [0, 10, 32, 37, 255], [45]: []])
    var (copy, snapshot) = (ClusterMap(founders: [1], shardCount: 1), map.snapshot())
    var part = Reply()
    _ = snapshot.next(into: &part, byteCountTarget: 1 << 20)
    try copy.restore(part.bytes.rawSpan)
    #expect(copy == map)
  }
}

extension ServerTests {
  @Suite("Replicated users")
  struct StoredUsersTests {
    private func ask(_ client: TestClient, _ line: String) throws -> Value {
      try client.ask(all: line.split(separator: " ").map(String.init))
    }

    /// Repeats an idempotent change through elections.
    private func change(_ client: TestClient, _ line: String) throws {
      var reply = Value.null
      let isDone = try eventually {
        reply = try ask(client, line)
        return reply == .ok || reply.text == nil
      }
      try #require(isDone, "\(line): \(reply)")
    }

    @Test("ACL commands hold on all nodes, over the users file and over a restart")
    func replicated() async throws {
      let cluster = try TestCluster(timeout: .seconds(60), reactors: [1: 1, 2: 2, 3: 2])
      cluster.shards = 2
      let file = cluster.folder + "-users"
      defer { try? FileManager.default.removeItem(atPath: file) }
      try "user default on nopass ~* &* +@all\nuser old on >pw +ping"
        .write(toFile: file, atomically: true, encoding: .utf8)
      for node in TestCluster.nodes { cluster.adjust[node] = { $0.usersFile = file } }
      do {
        for node in TestCluster.nodes { try cluster.start(node) }
        try await check(cluster)
      } catch {
        Issue.record(error)
      }
      await cluster.stop()
    }

    private func check(_ cluster: TestCluster) async throws {
      let (admin, app) = (try cluster.client(of: 1), try cluster.client(of: 2))
      let monitor = try cluster.client(of: 1)
      #expect(try ask(monitor, "MONITOR") == .ok)
      try change(admin, "ACL SETUSER app reset on >secret ~a* +ping +@dangerous -acl (+publish &b)")
      for line in ["ACL DRYRUN app AUTH secret", "CONFIG SET masterauth secret", "ECHO end"] {
        _ = try ask(admin, line)
      }
      var shown = ""
      while !shown.contains("\"end\"") { shown += try monitor.read().text ?? "" }
      #expect(!shown.contains("secret"))

      #expect(try eventually { try ask(app, "AUTH app secret") == .ok })
      let replies: KeyValuePairs<String, Value> = [
        "PUBLISH b x": .integer(0),
        "PUBLISH c x": .error("NOPERM No permissions to access a channel"),
        "GET a": .error("NOPERM User app has no permissions to run the 'get' command"),
      ]
      for (line, reply) in replies { #expect(try ask(app, line) == reply) }
      let isLogged = try eventually {
        _ = try ask(app, "GET a")
        let entry = try ask(admin, "ACL LOG 1").elements.first?.elements ?? []
        return entry.contains(.bulk("get")) && entry.contains(.bulk("app"))
      }
      #expect(isLogged)
      try change(admin, "ACL SETUSER app -ping")
      #expect(try eventually { try ask(app, "PING").isError("NOPERM") })

      await cluster.stop(3)
      try change(admin, "ACL DELUSER app old")
      #expect(app.isClosed())
      try cluster.start(3)
      let late = try cluster.client(of: 3)
      #expect(try ask(late, "AUTH old pw") != .ok)
      try change(admin, "ACL LOAD")
      #expect(try eventually { try ask(late, "AUTH old pw") == .ok })
      #expect(try ask(admin, "ACL USERS") == .array([.bulk("default"), .bulk("old")]))
    }
  }
}
