import CycladesClient
import CycladesStore
import Foundation

/// Suspends TTLs while a server is followed, by moving expiry times far into the future.
///
/// A Redis replica does not expire keys by its own clock but waits for the primary's DEL, because a
/// change that extends the TTL may still be in flight. Cyclades always expires keys itself, so
/// imported keys get an unreachable expiry time, and the real one when the import ends.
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
    case "SETEX" where words.count == 4, "PSETEX" where words.count == 4:
      return [word("SET"), words[1], words[3], word("PXAT"), postponed(words[2], command)]
    case "SET":
      guard
        let place = words.indices.dropFirst(3).dropLast().first(where: {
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
    var dialogue = try await cluster.dialogue()
    func words(_ name: String, _ rest: [UInt8]...) -> [[UInt8]] { [Array(name.utf8)] + rest }
    var count = 0
    for database in 0..<KeyName.databaseCount {
      _ = try await dialogue.ask(["SELECT", String(database)], within: .seconds(30))
      var cursor = "0"
      repeat {
        let reply = try await dialogue.ask(["SCAN", cursor, "COUNT", "4096"], within: .seconds(30))
        guard let parts = reply.array, parts.count == 2, let next = parts[0].string,
          let keys = parts[1].array?.compactMap(\.bytes)
        else { throw CommandFailure("unexpected reply to SCAN from the cluster: \(reply)") }
        cursor = next
        let deadlines = try await dialogue.askAll(
          keys.map { words("PEXPIRETIME", $0) }, within: .seconds(60))
        var changes: [[[UInt8]]] = []
        for (key, deadline) in zip(keys, deadlines) {
          guard let deadline = try deadline.get().integer, deadline >= delay else { continue }
          changes.append(words("PEXPIREAT", key, Array(String(deadline - Int(delay)).utf8)))
        }
        for result in try await dialogue.askAll(changes, within: .seconds(60)) {
          _ = try result.get()
        }
        count += changes.count
        progress(count)
      } while cursor != "0"
    }
  }
}
