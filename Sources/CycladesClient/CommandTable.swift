/// The cluster's command table: which commands write, and where their keys are.
struct CommandTable {
  struct Entry: Equatable {
    var isReadOnly = false
    var isWrite = false
    /// Keys at `first`, `first + step` ... up to `last`, which counts from the end when negative;
    /// none when `first` is 0.
    var first = 0
    var last = 0
    var step = 0
    /// The position of the word that gives the number of keys that follow it.
    var count: Int?
    /// Why the command cannot be sent over a shared connection; `nil` if it can.
    var unsupportedReason: String?
    /// Whether the reply combines the results of all shards.
    var concernsAllShards = false

    /// The positions of the keys among a command's words.
    func keys(_ words: [[UInt8]]) -> [Int] {
      var keys: [Int] = []
      if first > 0 {
        let end = last < 0 ? words.count + last : min(last, words.count - 1)
        keys += stride(from: first, through: end, by: max(step, 1))
      }
      if let count, count < words.count,
        let number = Int(String(decoding: words[count], as: UTF8.self)),
        number > 0
      {
        keys += count + 1..<count + 1 + min(number, words.count - count - 1)
      }
      return keys
    }
  }

  private var entries: [String: Entry] = [:]

  /// Commands that change the state of their connection, or would block the commands pipelined
  /// after them.
  private static let connectionCommands: Set<String> = [
    "multi", "exec", "discard", "watch", "unwatch", "select", "hello", "auth", "reset", "quit",
    "client", "readonly", "readwrite", "asking", "subscribe", "unsubscribe", "psubscribe",
    "punsubscribe", "ssubscribe", "sunsubscribe", "monitor",
  ]

  /// The tips with which COMMAND marks a command that covers all shards.
  private static let policiesForAll: Set<String> = [
    "request_policy:all_shards", "request_policy:special",
  ]

  /// Parses the reply to COMMAND.
  init(_ reply: StoreReply) {
    for element in reply.array ?? [] {
      guard let fields = element.array, fields.count >= 6, let name = fields[0].string else {
        continue
      }
      let flags = Set((fields[2].array ?? []).compactMap(\.string))
      var entry = Entry()
      entry.isReadOnly = flags.contains("readonly")
      // A script may write, although COMMAND does not flag it.
      entry.isWrite = flags.contains("write") || name == "eval"
      entry.first = fields[3].integer ?? 0
      entry.last = fields[4].integer ?? 0
      entry.step = fields[5].integer ?? 0
      if flags.contains("blocking") {
        entry.unsupportedReason = "it may block the shared connection; use a Redis client for it"
      } else if Self.connectionCommands.contains(name) {
        entry.unsupportedReason =
          "it changes the state of the shared connection; use a Redis client for it"
      }
      let tips = fields.count > 7 ? (fields[7].array ?? []).compactMap(\.string) : []
      entry.concernsAllShards = !Self.policiesForAll.isDisjoint(with: tips)
      if fields.count > 8 { entry.count = Self.count(fields[8]) }
      entries[name] = entry
    }
  }

  /// The position of the key count, according to the key specifications.
  private static func count(_ specifications: StoreReply) -> Int? {
    for specification in specifications.array ?? [] {
      guard specification["find_keys"]?["type"]?.string == "keynum",
        let index = specification["begin_search"]?["spec"]?["index"]?.integer
      else { continue }
      return index
    }
    return nil
  }

  var isEmpty: Bool { entries.isEmpty }

  /// Looks up a command by name, ignoring case.
  subscript(_ name: [UInt8]) -> Entry? {
    entries[String(decoding: name, as: UTF8.self).lowercased()]
  }
}
