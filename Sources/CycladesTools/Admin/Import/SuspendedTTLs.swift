import CycladesClient
import CycladesStore
import FoundationEssentials

/// Suspends TTLs while a server is followed, by moving expiry times far into the future.
///
/// A Redis replica does not expire keys by its own clock but waits for the primary's DEL, because a
/// change that extends the TTL may still be in flight. Cyclades always expires keys itself, so
/// imported keys and hash fields get an unreachable expiry time, and the real one when the import
/// ends.
enum SuspendedTTLs {
  /// In milliseconds, over 100,000 years. Any later expiry time is a suspended one.
  private static let delay: Int64 = 1 << 52

  /// Returns the command with its expiry time suspended, if it sets one.
  ///
  /// - Parameter now: milliseconds since 1970; Redis before 7 replicates relative TTLs.
  static func suspending(
    _ words: [[UInt8]], now: Int64 = Int64(Date().timeIntervalSince1970 * 1000)
  ) -> [[UInt8]] {
    func word(_ text: String) -> [UInt8] { Array(text.utf8) }
    /// `name` gives the unit (`EX` or `PX`), and ends in `AT` if the time is absolute.
    func postponed(_ time: [UInt8], _ name: String) -> [UInt8] {
      guard let number = Int64(String(decoding: time, as: UTF8.self)) else { return time }
      let deadline = min(max(number, 0), delay) * (name.hasPrefix("P") ? 1 : 1000)
      return word(String(deadline + (name.hasSuffix("AT") ? 0 : now) + delay))
    }
    func name(_ word: [UInt8]) -> String {
      String(decoding: word.prefix(16), as: UTF8.self).uppercased()
    }
    guard words.count > 2 else { return words }
    let command = name(words[0])
    switch command {
    case "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT":
      return [word("PEXPIREAT"), words[1], postponed(words[2], command)] + words[3...]
    case "HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT":
      return [word("HPEXPIREAT"), words[1], postponed(words[2], String(command.dropFirst()))]
        + words[3...]
    case "SETEX" where words.count == 4, "PSETEX" where words.count == 4:
      return [word("SET"), words[1], words[3], word("PXAT"), postponed(words[2], command)]
    case "SET", "HSETEX":
      let options =
        command == "SET"
        ? words.dropFirst(3) : words.dropFirst(2).prefix { name($0) != "FIELDS" }
      guard
        let place = options.indices.dropLast().first(where: {
          ["EX", "PX", "EXAT", "PXAT"].contains(name(words[$0]))
        })
      else { return words }
      return words[..<place] + [word("PXAT"), postponed(words[place + 1], name(words[place]))]
        + words[(place + 2)...]
    default: return words
    }
  }

  /// Restores the real expiry times of all keys; keys whose time has passed are deleted.
  static func restoreTTLs(_ cluster: TargetCluster, progress: (Int) -> Void) async throws {
    var count = 0
    try await scan(cluster, ["COUNT", "4096"]) { keys, dialogue in
      let deadlines = try await ask(keys.map { request("PEXPIRETIME", $0) }, &dialogue)
      let changes = zip(keys, deadlines).compactMap { key, deadline in
        resumed(deadline).map { request("PEXPIREAT", key, $0) }
      }
      count += try await ask(changes, &dialogue).count
      progress(count)
    }
  }

  /// Does the same for the fields of all hashes.
  static func restoreFieldTTLs(_ cluster: TargetCluster, progress: (Int) -> Void) async throws {
    var count = 0
    try await scan(cluster, ["COUNT", "1024", "TYPE", "hash"]) { keys, dialogue in
      // A hash with field TTLs never has the compact encoding.
      let encodings = try await ask(
        keys.map { request("OBJECT", Array("ENCODING".utf8)) + [$0] }, &dialogue)
      var open = zip(keys, encodings).filter { $1.string == "hashtable" }.map {
        (key: $0.0, cursor: "0")
      }
      while !open.isEmpty {
        let steps = try await ask(
          open.map { request("HSCAN", $0.key, $0.cursor, "COUNT", "256", "NOVALUES") }, &dialogue
        ).map(scanStep)
        let lists = zip(open, steps).map { (key: $0.key, fields: $1.names) }.filter {
          !$0.fields.isEmpty
        }
        let deadlines = try await ask(
          lists.map { request("HPEXPIRETIME", $0.key, "FIELDS", "\($0.fields.count)") + $0.fields },
          &dialogue)
        var changes: [[[UInt8]]] = []
        for (list, deadlines) in zip(lists, deadlines) {
          for (field, deadline) in zip(list.fields, deadlines.array ?? []) {
            guard let time = resumed(deadline) else { continue }
            changes.append(request("HPEXPIREAT", list.key, time, "FIELDS", "1") + [field])
          }
        }
        count += try await ask(changes, &dialogue).count
        progress(count)
        open = zip(open, steps).map { (key: $0.key, cursor: $1.cursor) }.filter { $0.cursor != "0" }
      }
    }
  }

  /// The real expiry time for a suspended one; `nil` for any other reply.
  private static func resumed(_ reply: StoreReply) -> String? {
    guard let deadline = reply.integer, deadline >= delay else { return nil }
    return String(deadline - Int(delay))
  }

  /// Visits the keys of all databases in batches, with a connection that has selected theirs.
  private static func scan(
    _ cluster: TargetCluster, _ options: [String],
    _ visit: ([[UInt8]], inout ServerDialogue) async throws -> Void
  ) async throws {
    var dialogue = try await cluster.dialogue()
    for database in 0..<KeyName.databaseCount {
      _ = try await dialogue.ask(["SELECT", String(database)], within: .seconds(30))
      var cursor = "0"
      repeat {
        let step = try scanStep(
          await dialogue.ask(["SCAN", cursor] + options, within: .seconds(30)))
        cursor = step.cursor
        try await visit(step.names, &dialogue)
      } while cursor != "0"
    }
  }

  private static func scanStep(_ reply: StoreReply) throws -> (cursor: String, names: [[UInt8]]) {
    guard let parts = reply.array, parts.count == 2, let cursor = parts[0].string,
      let names = parts[1].array?.compactMap(\.bytes)
    else { throw CommandFailure("unexpected reply to a scan from the cluster: \(reply)") }
    return (cursor, names)
  }

  private static func request(_ name: String, _ key: [UInt8], _ rest: String...) -> [[UInt8]] {
    [Array(name.utf8), key] + rest.map { Array($0.utf8) }
  }

  private static func ask(
    _ requests: [[[UInt8]]], _ dialogue: inout ServerDialogue
  ) async throws -> [StoreReply] {
    try await dialogue.askAll(requests, within: .seconds(60)).map { try $0.get() }
  }
}
