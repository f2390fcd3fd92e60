/// Why a shard answers a command otherwise than Valkey 9.
enum KnownDifference {
  /// Consumers' and pending entries' times come from two clocks, and `radix-tree-nodes` is an estimate.
  case streamInternals
  /// Valkey's lag counts trimmed entries, or is unknown after a deletion before the first entry.
  /// Redis 8 has mended that.
  case lag
  /// For `+`, Valkey finds nothing if the newest entry was deleted. Redis 8 finds the last one left.
  case lastEntry
  /// Valkey keeps the encoding of a list or set that has shrunk, or expected to be larger.
  case formerEncoding
  /// Valkey embeds strings of more than 44 bytes, too.
  case embeddedString
  /// Valkey rejects an unknown TYPE, for which Redis 8 finds no keys.
  case unknownType
  /// Valkey's SORT reads a weight up to its first zero byte. Redis 8 takes that for no number.
  case weightWithZeroByte

  /// Whether a command meets a fault of Valkey's. It is not drawn, because the states would diverge.
  static func misleadsValkey(_ command: [[UInt8]]) -> Bool {
    let words = command.map { text($0.count < 24 ? $0 : []).lowercased() }
    func number(after word: String) -> Int {
      Array(zip(words, words.dropFirst())).last { $0.0 == word }.flatMap { Int($0.1) } ?? 0
    }
    switch words[0] {
    // It truncates the index to 32 bits.
    case "lset": return words.count > 2 && Int32(exactly: Int(words[2]) ?? 0) == nil
    // It doubles the number of fields, which overflows.
    case "hsetex": return number(after: "fields") == -Int.max
    // In a large sorted set, it counts a negative offset from the end. Redis 8 finds nothing.
    default:
      return words[0].hasPrefix("z") && words[0].contains("range") && number(after: "limit") < 0
    }
  }

  init?(_ command: [[UInt8]], _ ours: [UInt8], _ theirs: [UInt8]) {
    let words = command.map { text($0).lowercased() }
    guard let a = Node(parsing: ours), let b = Node(parsing: theirs) else { return nil }
    let (first, other) = (text(a.leaves.first ?? []), text(b.leaves.first ?? []))
    let internals = ["radix-tree-nodes", "idle", "inactive", "seen-time", "active-time"]
    switch words[0] {
    case "xinfo" where a.masking(internals) == b.masking(internals): self = .streamInternals
    case "xinfo" where a.masking(internals + ["lag"]) == b.masking(internals + ["lag"]):
      // Trimming can only make Valkey's too large.
      guard zip(a.lags, b.lags).allSatisfy({ $0 == $1 || $0 ?? .max < $1 ?? .max }) else {
        return nil
      }
      self = .lag
    case "xread" where words.last == "+" && ["", "-1"].contains(other) && a.leaves.count > 1:
      self = .lastEntry
    case "object" where first == "listpack" && ["quicklist", "hashtable"].contains(other):
      self = .formerEncoding
    case "object" where first == "raw" && other == "embstr": self = .embeddedString
    case "scan" where other.hasPrefix("ERR unknown type name"): self = .unknownType
    case "sort"
    where words.contains("key:*") && words.contains("by") && b.isList
      && first.hasPrefix("ERR One or more scores"):
      self = .weightWithZeroByte
    default: return nil
    }
  }
}

extension Node {
  /// The values of all fields named `lag`.
  fileprivate var lags: [Int?] {
    zip(leaves, leaves.dropFirst()).filter { $0.0 == Array("lag".utf8) }.map { Int(text($0.1)) }
  }

  /// The same without the values of some fields, and without points in time. -1, for never, stays.
  fileprivate func masking(_ fields: [String]) -> Node {
    guard case .list(let mark, let nodes) = self else { return self }
    let masked = nodes.indices.map { index -> Node in
      guard case .leaf(let kind, let value) = nodes[index] else {
        return nodes[index].masking(fields)
      }
      let name = index > 0 ? text(nodes[index - 1].leaves.first ?? []) : ""
      let isTime = kind == UInt8(ascii: ":") && value.count == 13
      return isTime || fields.contains(name) && text(value) != "-1"
        ? .leaf(mark: 0, []) : nodes[index]
    }
    return .list(mark: mark, masked)
  }
}
