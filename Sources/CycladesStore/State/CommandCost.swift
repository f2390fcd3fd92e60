internal import CycladesReplication

// What commands go through, where one follows the other and nobody else is served meanwhile, on any replica: in a
// transaction and in a script. It is told before a command is carried out, and out of the state alone: so one that
// is too much is refused before it has done anything, and by all replicas.

/// How to tell how much a command goes through beyond what it brings, answers and removes. What it removes was paid
/// for by who put it there.
private enum Reach {
  /// Little: it finds its place in a value, however long that is, and stops when there is no room to answer.
  case none
  /// All that the keys have which it reads.
  case values
  /// The value of the first key if it is a string: two names may share what a collection has.
  case string
  /// A list, which is looked at and not copied.
  case list
  /// The bits from one place to another, many at a time.
  case bits
  /// Every pair of bytes of two values.
  case pairs
  /// So many items as COUNT says.
  case step
  /// Each item of all sets.
  case union
  /// The smallest set, and as much in each of the others.
  case intersection
  /// The first set, and as much in each of the others; or all of them.
  case difference
  /// What a command finds out by its own ways.
  case sort, range, places, idle, consumers
  /// All keys of the shard, or of one database.
  case keys
  /// As much as its steps, which are known afterwards: see ``Shard/scriptBytes``.
  case script

  /// By the code of a command. Of those that are not named here, the fast ones go through little, and the others
  /// through all that their keys have.
  static let all: [Reach] = {
    var all = [Reach](repeating: .values, count: Int(Command.all.map(\.code).max() ?? 0) + 1)
    for command in Command.all where command.flags.contains(.fast) {
      all[Int(command.code)] = .none
    }
    func set(_ reach: Reach, _ names: String...) {
      for name in names {
        guard let command = Command.named(Array(name.utf8).rawSpan) else {
          preconditionFailure("there is no command \(name)")
        }
        all[Int(command.code)] = reach
      }
    }
    set(
      .none, "bitfield", "blmove", "blmpop", "blpop", "brpop", "brpoplpush", "bzmpop", "del",
      "delifeq", "flushall", "geoadd", "geodist", "geohash", "geopos", "getrange", "hgetall",
      "hkeys", "hrandfield", "hvals", "lindex", "lmove", "lmpop", "lrange", "lset", "ltrim",
      "memory", "mset", "msetnx", "object", "psetex", "restore", "rpoplpush", "set", "setbit",
      "setex", "setrange", "smembers", "srandmember", "substr", "xgroup", "xrange", "xread",
      "xreadgroup", "xrevrange", "xtrim", "zmpop", "zrandmember", "zrange", "zrangebylex",
      "zrangebyscore", "zremrangebylex", "zremrangebyrank", "zremrangebyscore", "zrevrange",
      "zrevrangebylex", "zrevrangebyscore")
    set(.string, "move", "rename", "renamenx")
    set(.list, "linsert", "lpos", "lrem")
    set(.bits, "bitcount", "bitpos")
    set(.pairs, "lcs")
    set(.step, "hscan", "sscan", "zscan")
    set(.union, "sunion", "sunionstore", "zunion", "zunionstore")
    set(.intersection, "sinter", "sintercard", "sinterstore", "zinter", "zintercard", "zinterstore")
    set(.difference, "sdiff", "sdiffstore", "zdiff", "zdiffstore")
    set(.sort, "sort", "sort_ro")
    set(.range, "zrangestore")
    set(.places, "georadius", "georadius_ro", "georadiusbymember", "georadiusbymember_ro")
    set(.places, "geosearch", "geosearchstore")
    set(.idle, "xautoclaim")
    set(.consumers, "xinfo", "xpending")
    set(.keys, "flushdb", "keys", "randomkey", "scan")
    set(.script, "eval", "eval_ro", "evalkeys", "evalkeys_ro", "evalquiet")
    return all
  }()
}

extension Shard {
  /// What a read of all keys has to look at for one of them.
  private static let keyBytes = 64
  /// So many bytes are gone through in the time of a script's step.
  static let scriptStepBytes = 16
  /// So many bytes are gone through in the time in which an item is put into a collection: 0.7 microseconds, or twice
  /// that where it has a score.
  static let (itemBytes, scoredItemBytes) = (256, 512)
  /// How many bytes of a list are looked at while one is copied into another collection, and of bits.
  private static let (listShare, bitsShare) = (4, 8)

  /// Whether a command may go through more than it brings, answers and removes.
  static func mayReachFar(_ command: Command) -> Bool { Reach.all[Int(command.code)] != .none }

  /// The bytes that a command may have to go through because of what its keys hold, or of how many there are.
  func reach(of call: borrowing Invocation) -> Int {
    switch Reach.all[Int(call.command.code)] {
    case .none: return 0
    case .values: return sources(of: call).reduce(0) { $0 + byteCount(call[$1]) }
    case .union:
      return sources(of: call).reduce(0) { $0 + lookedAt(call[$1]) + stored(call[$1], by: call) }
    case .string:
      let isString = table.find(call[0])?.kind == ValueKind.string.rawValue
      return isString ? byteCount(call[0]) : 0
    case .list: return byteCount(call[0]) / Self.listShare
    case .bits: return bitsReach(call) / Self.bitsShare
    case .pairs:
      // LCS refuses more pairs than that.
      let pairs = min(byteCount(call[0]), valueBytesMax) * min(byteCount(call[1]), valueBytesMax)
      return min(pairs, valueBytesMax / 4) / 8
    case .step: return stepReach(call)
    case .intersection:
      let sets = sources(of: call)
      let smallest = sets.min { itemCount(call[$0]) < itemCount(call[$1]) }
      return smallest.map { lookedAt(call[$0]) * sets.count + stored(call[$0], by: call) } ?? 0
    case .difference:
      let sets = sources(of: call)
      let all = sets.reduce(0) { $0 + lookedAt(call[$1]) }
      return sets.first.map {
        min(lookedAt(call[$0]) * sets.count, all) + stored(call[$0], by: call)
      } ?? 0
    case .sort: return lookedAt(call[0]) + built(call[0]) + sortReach(call)
    case .range: return rangeReach(call)
    case .places: return placesReach(call)
    case .idle: return claimReach(call)
    case .consumers: return consumersReach(call)
    case .keys: return keysReach(call)
    case .script: return call[0].byteCount
    }
  }

  /// How much longer than it is a command may make a value, by a few digits.
  func growth(by call: borrowing Invocation) -> Int {
    let claimed = call.command.claimedByteCount(of: call.arguments, from: 0)
    return claimed == 0 ? 0 : max(0, claimed - (table.find(call[0])?.value.byteCount ?? 0))
  }

  private func byteCount(_ key: RawSpan) -> Int { Int(clamping: table.usedBytes(of: key)) }

  /// The items of a collection; 0 when there is none.
  private func itemCount(_ key: RawSpan) -> Int {
    guard let entry = table.find(key), entry.kind != ValueKind.string.rawValue else { return 0 }
    return Collection(entry).count
  }

  /// What so many items of a collection have, if all are alike.
  func byteCount(_ key: RawSpan, items: Int) -> Int {
    let all = itemCount(key)
    return all == 0 ? 0 : (byteCount(key) / all + 1) * min(items, all)
  }

  /// What it takes to go through a value, and to look for each of its items elsewhere.
  private func lookedAt(_ key: RawSpan) -> Int { byteCount(key) + 64 * itemCount(key) }

  /// What it takes to make another collection of the items that a key has, or to sort them: however short they are.
  private func built(_ key: RawSpan) -> Int {
    guard let entry = table.find(key) else { return 0 }
    let hasScores = ValueKind(stored: entry.kind) == .sortedSet
    return itemCount(key) * (hasScores ? Self.scoredItemBytes : Self.itemBytes)
  }

  /// The same where a command keeps what it finds.
  private func stored(_ key: RawSpan, by call: borrowing Invocation) -> Int {
    call.command.isReadOnly ? 0 : built(key)
  }

  /// The arguments that are keys, without those that are merely written over.
  private func sources(of call: borrowing Invocation) -> [Int] {
    let uses = call.command.keys?.uses ?? []
    var (sources, number) = ([Int](), 0)
    for position in call.command.keyPositions(ofPacked: call.arguments) {
      let use = uses[min(number, uses.count - 1)]
      // The second is what Redis says of SINTERSTORE alone.
      let isWrittenOver = use.hasPrefix("OW") || use == "RW update" && uses.count > 1
      if !isWrittenOver { sources.append(position) }
      number += 1
    }
    return sources
  }

  /// What HSCAN and its like look at.
  private func stepReach(_ call: borrowing Invocation) -> Int {
    var (count, effort) = (Int64(10), 1)
    for index in stride(from: 2, to: call.count - 1, by: 2) {
      if call.arguments.equals(index, "COUNT") { count = call[index + 1].integer ?? count }
      if call.arguments.equals(index, "MATCH") { effort = Self.effort(call[index + 1]) }
    }
    return effort * byteCount(call[0], items: Int(clamping: max(count, 0)))
  }

  /// How many times as long it may take to match a pattern as to read a name: each byte may have to be looked at
  /// again and again where there are several stars.
  private static func effort(_ pattern: RawSpan) -> Int {
    let stars = (0..<pattern.byteCount).count { pattern.byte($0) == UInt8(ascii: "*") }
    return stars > 1 ? max(1, pattern.byteCount / 8) : 1
  }

  private func keysReach(_ call: borrowing Invocation) -> Int {
    let (all, own) = (Int(table.count), table.count(of: call.database))
    switch call.command.name {
    // A few of them, between which those of other databases are passed over.
    case "randomkey": return own == 0 ? 0 : all / own * Self.keyBytes
    case "flushdb" where own == 0 || own == all: return 0
    case "keys": return all * Self.keyBytes * Self.effort(call[0])
    default: return all * Self.keyBytes
    }
  }
}
