import CycladesPaxos
import CycladesReplication
import CycladesStore
import Testing

@testable import CycladesServer

@Suite("Edits of the users file against ACL commands")
struct FileEditsTests {
  private let old = UserRules(password: "old")
  private let new = UserRules(password: "new")

  private func stored(_ changes: [StoredUsers.Change]) -> StoredUsers {
    var (map, reply) = (ClusterMap(founders: [1], shardCount: 1), Reply())
    for command in [Array("version 3".utf8), StoredUsers.command(for: changes)] {
      map.apply(command.rawSpan, ApplyContext(group: 1, slot: 1, time: 0), reply: &reply)
    }
    return map.users
  }

  /// The map after a command on the user `u`, at a node whose file had `line`.
  private func command(_ rules: UserRules?, at time: UInt64, line: UserRules?) -> StoredUsers {
    let digest = UserOverrides.Stamp.digest(of: line)
    return stored(
      UserOverrides(StoredUsers()).changes(setting: "u", to: rules, at: time, line: digest))
  }

  /// Whether the edit wins, if the line of `u` changes from `old` while its node is down.
  private func wins(
    _ line: UserRules?, at time: UInt64, over map: StoredUsers, wasKnown: Bool = false
  ) throws -> Bool {
    let overrides = UserOverrides(map)
    var before = FileEdits(["u": old], since: nil, changedAt: 0)
    if wasKnown { before.note(overrides) }
    var edits = FileEdits(line.map { ["u": $0] } ?? [:], since: before.record, changedAt: time)
    edits.note(overrides)
    return edits.supersedes(try #require(overrides["u"]), of: "u")
  }

  @Test("release 0.5.0 reads the same users from stamped entries", arguments: [true, false])
  func format(isDeleted: Bool) throws {
    let rules = isDeleted ? nil : UserRules(password: nil)
    let map = command(rules, at: 7, line: old)
    let users = map.definitions.filter { !$0.value.isEmpty }.mapValues(UserRules.init(stored:))
    #expect(users == rules.map { [Array("u".utf8): $0] } ?? [:])
    let overrides = UserOverrides(map)
    #expect(overrides.names == ["u"] && overrides["u"]?.rules == rules)
    // With another digest, every line would count as edited after an upgrade.
    #expect(
      overrides["u"]?.stamp?.digits
        == "0000000000000007fe20c91deadc867e77c2b8175c418f935a6c21ab6075a34c")
    #expect(overrides.changes(removing: "u").count == map.definitions.count)
  }

  @Test("an edit beats a command that its node knew, whatever the clocks say")
  func known() throws {
    for rules in [nil, UserRules()] {
      let map = command(rules, at: 9, line: old)
      #expect(try wins(new, at: 1, over: map, wasKnown: true))
      #expect(try wins(nil, at: 1, over: map, wasKnown: true))
      #expect(try !wins(old, at: 10, over: map, wasKnown: true))
    }
  }

  @Test("against a command that its node has missed, the time decides")
  func missed() throws {
    #expect(try wins(new, at: 10, over: command(nil, at: 9, line: old)))
    #expect(try !wins(new, at: 8, over: command(nil, at: 9, line: old)))
    // The command was given after the same edit at another node.
    #expect(try !wins(new, at: 10, over: command(nil, at: 9, line: new)))
  }

  @Test("against a missed command at a node of 0.5.0, a removal wins")
  func unstamped() throws {
    let changed = stored([.init(name: Array("u".utf8), old: nil, new: UserRules().stored)])
    let deleted = stored([.init(name: Array("u".utf8), old: nil, new: [])])
    #expect(try wins(nil, at: 1, over: changed) && !wins(new, at: 1, over: deleted))
    #expect(try wins(new, at: 1, over: changed, wasKnown: true))
    #expect(try wins(new, at: 1, over: deleted, wasKnown: true))
  }
}
