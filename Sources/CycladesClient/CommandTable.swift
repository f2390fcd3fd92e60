/// The cluster's command table: which commands write or block, and where their keys are.
final class CommandTable: Sendable {
  struct Entry: Equatable {
    var isReadOnly = false
    var isWrite = false
    /// Whether it may wait at the server. A stream read does only with BLOCK.
    var isBlocking = false
    /// Whether it changes the state of its connection.
    var isStateful = false
    /// Whether the reply combines the results of all shards.
    var concernsAllShards = false
    /// Whether it may be split into one command per shard.
    var isSplittable = false
    var isPublish = false
    var isGroupable = false
    /// Keys at `first`, `first + step` ... up to `last`, which counts from the end when negative;
    /// none when `first` is 0.
    var first = 0
    var last = 0
    var step = 0
    /// The position of the word that gives the number of keys that follow it.
    var count: Int?
    /// The distance from one of those keys to the next.
    var countedStep = 1
    /// The position from which to search for STREAMS, after which half of the words are keys.
    var streams: Int?

    /// The slot of a command that does not block, and whose first argument is its only key.
    @inline(__always) func slotOfOnlyKey(_ command: StoreCommand) -> Int? {
      let hasOneKey = last == 1 ? command.wordCount > 1 : command.wordCount == 2
      guard first == 1, hasOneKey, count == nil, !isBlocking else { return nil }
      return command.encoded.withSpan {
        KeySlot.of($0.extracting($0.word(at: $0.word(at: 0).upperBound + 2)))
      }
    }

    /// The positions of the keys among a command's words.
    func keys(_ words: [ArraySlice<UInt8>]) -> [Int] {
      var keys: [Int] = []
      if first > 0 {
        let end = last < 0 ? words.count + last : min(last, words.count - 1)
        keys += stride(from: first, through: end, by: max(step, 1))
      }
      if let count, count < words.count,
        let number = Int(String(decoding: words[count], as: UTF8.self)),
        number > 0
      {
        keys += stride(from: count + 1, to: words.count, by: countedStep).prefix(number)
      }
      if let keyword = streamsPosition(words) {
        keys += keyword + 1..<keyword + 1 + (words.count - keyword - 1) / 2
      }
      return keys
    }

    func streamsPosition(_ words: [ArraySlice<UInt8>]) -> Int? {
      streams.flatMap { words.dropFirst($0).firstIndex { $0.isKeyword("STREAMS") } }
    }

    /// The position of a blocking command's timeout; `nil` if the command does not wait.
    func timeoutPosition(_ words: [ArraySlice<UInt8>]) -> Int? {
      guard isBlocking, words.count > 1 else { return nil }
      guard let streams else { return count == nil ? words.count - 1 : 1 }
      let options = words[..<(streamsPosition(words) ?? 0)].dropFirst(streams)
      return options.dropLast().lastIndex { $0.isKeyword("BLOCK") }.map { $0 + 1 }
    }
  }

  /// A name of up to 16 bytes with its letters in lower case, which needs no allocation.
  private struct Name: Equatable {
    private var bits: UInt128 = 0

    static let bucketCount = 1 << 10

    @inline(__always) init?(of command: StoreCommand) {
      let isShort = command.encoded.withSpan { bytes in
        let name = bytes.word(at: 0)
        guard name.count <= 16, bytes[byte: name.lowerBound] != 0 else { return false }
        for offset in name {
          let byte = bytes[byte: offset]
          bits = bits << 8 | UInt128(byte &- 65 < 26 ? byte | 0x20 : byte)
        }
        return true
      }
      if !isShort { return nil }
    }

    /// A multiplicative hash, because that of `Dictionary` takes longer than the rest of routing.
    var bucket: Int { Int((UInt64(truncatingIfNeeded: bits) &* 0x9E37_79B9_7F4A_7C15) >> 54) }
  }

  /// Sorted by bucket, with the start of each bucket and the end of the last.
  private let entries: [(name: Name, entry: Entry)]
  private let starts: [Int]
  /// The commands whose names are longer.
  private let longEntries: [String: Entry]

  /// Commands that change the state of their connection, and what to use instead.
  private static let statefulCommands: [String: String] = {
    let groups = [
      "use transaction(_:)": "multi exec discard",
      "use watch(_:) and unwatch() within withConnection(_:)": "watch unwatch",
      "use subscribe(to:)":
        "subscribe unsubscribe psubscribe punsubscribe ssubscribe sunsubscribe",
      "set the credentials in StoreClientConfiguration": "hello auth",
      "use a Redis client for it": "select reset quit client readonly readwrite asking monitor",
    ]
    return Dictionary(
      uniqueKeysWithValues: groups.flatMap { advice, names in
        names.split(separator: " ").map { (String($0), advice) }
      })
  }()

  /// Writes that act alike in a transaction, have short replies, and do nothing when they fail.
  private static let groupableWrites: Set<String> = [
    "set", "setex", "psetex", "setnx", "append", "incr", "incrby", "incrbyfloat", "decr", "decrby",
    "del", "unlink", "expire", "pexpire", "expireat", "pexpireat", "persist", "hset", "hsetnx",
    "hdel", "hincrby", "hincrbyfloat", "lpush", "rpush", "sadd", "srem", "zadd", "zincrby", "zrem",
    "xadd", "xack",
  ]

  /// The tips with which COMMAND marks a command that covers all shards.
  private static let policiesForAll: Set<String> = [
    "request_policy:all_shards", "request_policy:special",
  ]

  /// Parses the reply to COMMAND.
  init(_ reply: StoreReply) {
    var (entries, longEntries) = ([(name: Name, entry: Entry)](), [String: Entry]())
    for element in reply.array ?? [] {
      guard let fields = element.array, fields.count >= 6, let name = fields[0].string else {
        continue
      }
      let flags = Set((fields[2].array ?? []).compactMap(\.string))
      var entry = Entry()
      entry.isReadOnly = flags.contains("readonly")
      // A script may write, although COMMAND does not flag it.
      entry.isWrite = flags.contains("write") || name == "eval"
      entry.isBlocking = flags.contains("blocking")
      entry.isStateful = Self.statefulCommands[name] != nil
      entry.first = fields[3].integer ?? 0
      entry.last = fields[4].integer ?? 0
      entry.step = fields[5].integer ?? 0
      if name == "publish" { (entry.isPublish, entry.first, entry.last) = (true, 1, 1) }
      entry.isGroupable = entry.isReadOnly || Self.groupableWrites.contains(name)
      let tips = fields.count > 7 ? (fields[7].array ?? []).compactMap(\.string) : []
      entry.concernsAllShards = !Self.policiesForAll.isDisjoint(with: tips)
      entry.isSplittable = tips.contains("request_policy:multi_shard")
      for specification in fields.count > 8 ? fields[8].array ?? [] : [] {
        let search = specification["begin_search"]?["spec"]
        if specification["find_keys"]?["type"]?.string == "keynum" {
          entry.count = search?["index"]?.integer.map { max($0, 0) }
          let step = specification["find_keys"]?["spec"]?["keystep"]?.integer
          entry.countedStep = max(step ?? 1, 1)
        } else if search?["keyword"]?.string == "STREAMS" {
          entry.streams = search?["startfrom"]?.integer.map { max($0, 1) }
        }
      }
      if let short = Name(of: StoreCommand(named: name)) {
        entries.append((short, entry))
      } else {
        longEntries[name] = entry
      }
    }
    entries.sort { $0.name.bucket < $1.name.bucket }
    var start = 0
    starts = (0...Name.bucketCount).map { bucket in
      while start < entries.count, entries[start].name.bucket < bucket { start += 1 }
      return start
    }
    (self.entries, self.longEntries) = (entries, longEntries)
  }

  var isEmpty: Bool { entries.isEmpty }

  /// Looks up a command by its name, ignoring case.
  subscript(_ command: StoreCommand) -> Entry? {
    guard let name = Name(of: command) else {
      return longEntries[command.shortName.lowercased()]
    }
    return index(of: name).map { entries[$0].entry }
  }

  @inline(__always) private func index(of name: Name) -> Int? {
    (starts[name.bucket]..<starts[name.bucket + 1]).first { entries[$0].name == name }
  }

  /// `nil` unless the command may share a call with others.
  func smallRoute(_ command: StoreCommand, bytesMax: Int = SmallCommand.bytesMax) -> SmallRoute? {
    guard command.encoded.count <= bytesMax, let name = Name(of: command),
      let index = index(of: name), case let entry = entries[index].entry, entry.isGroupable,
      !entry.isStateful, let slot = entry.slotOfOnlyKey(command),
      // With GET, SET replies with a value of any size.
      !(entry.isWrite && command.wordCount > 3 && command.hasWord("GET"))
    else { return nil }
    return SmallRoute(slot: slot, isWrite: entry.isWrite)
  }

  /// Where a command goes. Throws if it must not be sent.
  func route(_ command: StoreCommand) throws(StoreClientError) -> Route {
    // Send an unknown command anyway, so that the caller gets the server's error.
    guard let entry = self[command] else { return Route(effect: .other) }
    if entry.isStateful {
      let advice = Self.statefulCommands[command.name.lowercased()] ?? ""
      throw StoreClientError(
        .unsupported, .notDone,
        "\(command.name) would change the state of a shared connection; \(advice)")
    }
    var route = Route(effect: entry.isReadOnly ? .none : .other)
    route.concernsAllShards = entry.concernsAllShards
    route.mayCrossShards = entry.isSplittable
    route.isPublish = entry.isPublish
    route.isStreamRead = entry.streams != nil
    if let slot = entry.slotOfOnlyKey(command) {
      route.slots = slot...slot
    } else {
      let words = command.words
      for position in entry.keys(words) {
        let slot = KeySlot.of(words[position])
        route.include(slot...slot)
      }
      route.needsPlainPort = route.slots.map { $0.count > 1 } ?? false
      route.isBlocking = entry.timeoutPosition(words) != nil
    }
    if entry.isWrite, !entry.isBlocking, route.slots != nil { route.effect = .numbered }
    return route
  }
}
