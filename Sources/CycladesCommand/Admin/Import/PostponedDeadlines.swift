import CycladesClient
import CycladesStore
import Foundation

/// Deadlines that lie too late by ages for as long as a server is followed.
///
/// A replica of Redis does not let keys end by its own clock, but waits until it is told: a change that lets the
/// key stay may still be on its way. Here every key ends by itself; so it gets a deadline that is not reached
/// meanwhile, and the true one at the end.
enum PostponedDeadlines {
  /// In milliseconds, over 100,000 years. A deadline behind it was postponed.
  private static let delay: Int64 = 1 << 52

  /// The same command with a deadline that is postponed, if it sets one.
  ///
  /// - Parameter now: milliseconds since 1970, for the times that Redis before 7 tells from now on.
  static func postponing(
    _ words: [[UInt8]], now: Int64 = Int64(Date().timeIntervalSince1970 * 1000)
  ) -> [[UInt8]] {
    func word(_ text: String) -> [UInt8] { Array(text.utf8) }
    /// A time in the unit that its command or option is named for, `EX` or `PX`, and `AT` when it is none from now on.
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

  /// Gives all keys the deadlines that were meant; those that are over by now go.
  static func settle(_ cluster: NewCluster, progress: (Int) -> Void) async throws {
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
        else { throw CommandFailure("the cluster answers SCAN with \(reply)") }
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
