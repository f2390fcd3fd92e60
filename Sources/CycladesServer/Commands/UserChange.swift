import CycladesReplication
import CycladesStore
import CycladesTransport

/// A command that changes the users in the cluster map.
enum UserChange {
  /// ACL SETUSER
  case set(name: String, rules: [[UInt8]])
  /// ACL DELUSER
  case delete(names: Set<String>)
  /// ACL LOAD: the users of the file are again what the file says.
  case load

  static let subcommands = ["setuser", "deluser", "load"]
  /// Bounds the time that a reactor spends on parsing and hashing.
  private static let argumentsMax = 2048
  private static let byteCountMax = 64 << 10

  /// Parses ACL SETUSER, DELUSER or LOAD.
  init(_ arguments: borrowing Arguments) throws(CommandError) {
    var (words, byteCount) = ([[UInt8]](), 0)
    for index in 2..<arguments.count {
      byteCount += arguments[index].byteCount
      guard index <= Self.argumentsMax, byteCount <= Self.byteCountMax else {
        throw .other(
          "ERR an ACL command may have at most \(Self.argumentsMax) arguments and 64 KiB")
      }
      words.append([UInt8](copying: arguments[index]))
    }
    switch arguments.string(1).uppercased() {
    case "SETUSER" where !words.isEmpty:
      guard !words[0].contains(where: Self.isBlank) else {
        throw .other("ERR Usernames can't contain spaces or null characters")
      }
      guard let name = String(validating: words[0], as: UTF8.self) else {
        throw .other("ERR Usernames must be valid UTF-8")
      }
      self = .set(name: name, rules: try Self.joiningSelectors(words.dropFirst()))
    case "DELUSER" where !words.isEmpty:
      let names = Set(words.map { String(decoding: $0, as: UTF8.self) })
      guard !names.contains(Users.defaultName) else {
        throw .other("ERR The 'default' user cannot be removed")
      }
      self = .delete(names: names)
    case "LOAD" where words.isEmpty: self = .load
    default: throw .badSubcommand
    }
  }

  /// CONFIG SET requirepass, which sets the password of the default user.
  init(requiredPassword password: [UInt8]) {
    let rule = password.isEmpty ? Array("nopass".utf8) : [UInt8(ascii: ">")] + password
    self = .set(name: Users.defaultName, rules: [Array("resetpass".utf8), rule])
  }

  private static func isBlank(_ byte: UInt8) -> Bool { " \t\n\u{b}\u{c}\r\0".utf8.contains(byte) }

  /// Makes one rule of the arguments from `(` to `)`.
  private static func joiningSelectors(
    _ words: ArraySlice<[UInt8]>
  ) throws(CommandError) -> [[UInt8]] {
    var (rules, rest) = ([[UInt8]](), words)
    while let first = rest.popFirst() {
      var rule = first
      while rule.first == UInt8(ascii: "("), rule.last != UInt8(ascii: ")") {
        guard let next = rest.popFirst() else {
          let start = String(decoding: first, as: UTF8.self)
          throw .other("ERR Unmatched parenthesis in acl selector starting at '\(start)'.")
        }
        rule += [UInt8(ascii: " ")] + next
      }
      rules.append(rule)
    }
    return rules
  }

  /// Submits the change, and replies once the connected nodes enforce it.
  func submit(for client: ClientConnection) {
    let sequence = client.waitForTask()
    client.node.access.changeBegan(by: client)
    attempt(client, sequence)
  }

  private func attempt(_ client: ClientConnection, _ sequence: UInt64) {
    let (cluster, access) = (client.node.cluster, client.node.access)
    func finish(_ write: (inout Reply) -> Void) {
      access.changeEnded(by: client)
      client.completeBarrier(sequence) { _, reply in write(&reply) }
    }
    guard cluster.rebalancer != nil else {
      cluster.reactor.schedule(after: .zero) {
        finish { $0.appendError("ERR this node has no cluster map") }
      }
      return
    }
    cluster.readMap { outcome in
      guard client.isWaiting(for: sequence) else { return }
      guard outcome == .done, let map = cluster.map else {
        return finish { Refusals.noLeader(&$0) }
      }
      let plan: (changes: [StoredUsers.Change], reply: Reply)
      do throws(AccessError) {
        plan = try self.plan(map, access, at: cluster.reactor.wallClockMilliseconds)
      } catch {
        return finish { $0.appendError("ERR \(error)") }
      }
      if plan.changes.isEmpty { return finish { $0.append(contentsOf: plan.reply.bytes) } }
      access.stored.announceChange()
      cluster.changeMap(StoredUsers.command(for: plan.changes)) { outcome, answer in
        guard outcome == .done else { return finish { Refusals.append(outcome, to: &$0) } }
        if answer == StoredUsers.conflictReply { return attempt(client, sequence) }
        if RESPReader.isError(answer.rawSpan) { return finish { $0.append(contentsOf: answer) } }
        access.stored.awaitAllNodes(cluster.map?.users.revision ?? 0) {
          finish { $0.append(contentsOf: plan.reply.bytes) }
        }
      }
    }
  }

  /// The changes of the map, and the reply if they succeed.
  private func plan(
    _ map: ClusterMap, _ access: AccessControl, at time: UInt64
  ) throws(AccessError) -> (changes: [StoredUsers.Change], reply: Reply) {
    // The command is later than any edit so far.
    if case .load = self { try access.loadFile() } else { access.reload() }
    let (users, overrides) = (access.users, UserOverrides(map.users))
    var (changes, reply) = ([StoredUsers.Change](), Reply())
    switch self {
    case .set(let name, let rules):
      let old = users.rules(of: name, given: overrides)
      let new = try Self.applying(rules, to: old ?? UserRules())
      // Tools set `requirepass` to the value that it has, which needs no override.
      if name != Users.defaultName || overrides[name] != nil || new != old {
        changes = users.changes(setting: name, to: new, in: overrides, at: time)
      }
      reply.appendOK()
    case .delete(let names):
      let existing = names.filter { users.rules(of: $0, given: overrides) != nil }
      changes = existing.flatMap { users.changes(setting: $0, to: nil, in: overrides, at: time) }
      reply.appendInteger(Int64(existing.count))
    case .load:
      changes = overrides.names
        .filter { users.configured[$0] != nil || users.rules(of: $0, given: overrides) == nil }
        .flatMap(overrides.changes(removing:))
      reply.appendOK()
    }
    return (changes, reply)
  }

  private static func applying(_ rules: [[UInt8]], to old: UserRules) throws(AccessError)
    -> UserRules
  {
    var new = old
    for rule in rules {
      do throws(UserRules.Fault) {
        let isPassword = rule.first.map("<>#!".utf8.contains) == true
        let isSelector = rule.first == UInt8(ascii: "(")
        let hasBlank = rule.contains { isBlank($0) && !(isSelector && $0 == UInt8(ascii: " ")) }
        guard isPassword || !hasBlank else { throw .syntax }
        try new.apply(rule)
      } catch {
        let text = String(decoding: rule, as: UTF8.self)
        throw AccessError("Error in ACL SETUSER modifier '\(text)': \(error.rawValue)")
      }
    }
    return new
  }
}
