internal import CycladesStateMachine

// Estimates the work of commands in a transaction or a script, which blocks the shard on every
// replica while it runs. The estimate is made before a command executes and depends only on the
// replicated state, so all replicas reject an expensive command before it has any effect.

/// How to estimate the bytes that a command scans, apart from its arguments, its reply and what it
/// removes. Removed data was paid for by the command that wrote it.
private enum CommandCost {
  /// Negligible: the command seeks within a value of any size, and stops when the reply is full.
  case none
  /// The values of all keys that it reads.
  case values
  /// The value of the first key if it is a string. Collections are shared, not copied.
  case string
  /// A list that is scanned but not copied.
  case list
  /// A range of bits, scanned a word at a time.
  case bits
  /// Every pair of bytes of two values.
  case pairs
  /// As many items as COUNT asks for.
  case scanStep
  /// The fields of a hash that have expired, which it skips until they are removed.
  case expiredFields
  /// Every item of every set.
  case union
  /// The smallest set, and as many lookups in each other set.
  case intersection
  /// The first set and as many lookups in each other set, or all sets if that is less.
  case difference
  /// Commands with an estimate of their own.
  case sort, range, geoSearch, autoClaim, consumers
  /// All keys of the shard, or of one database.
  case keys
  /// A script, whose steps are only known afterwards: see ``ScriptState/spentBytes``.
  case script

  /// Indexed by command code. A command that is not listed here costs `.none` if it has the `fast`
  /// flag, and `.values` otherwise.
  static let all: [CommandCost] = {
    var all = [CommandCost](repeating: .values, count: Int(Command.all.map(\.code).max() ?? 0) + 1)
    for command in Command.all where command.flags.contains(.fast) {
      all[Int(command.code)] = .none
    }
    func set(_ cost: CommandCost, _ names: String...) {
      for name in names {
        guard let command = Command.named(Array(name.utf8).rawSpan) else {
          preconditionFailure("there is no command \(name)")
        }
        all[Int(command.code)] = cost
      }
    }
    set(
      .none, "bitfield", "blmove", "blmpop", "blpop", "brpop", "brpoplpush", "bzmpop", "del",
      "delifeq", "flushall", "geoadd", "geodist", "geohash", "geopos", "getrange",
      "lindex", "lmove", "lmpop", "lrange", "lset", "ltrim",
      "memory", "mset", "msetnx", "object", "psetex", "restore", "rpoplpush", "set", "setbit",
      "setex", "setrange", "smembers", "srandmember", "substr", "xgroup", "xrange", "xread",
      "xreadgroup", "xrevrange", "xtrim", "zmpop", "zrandmember", "zrange", "zrangebylex",
      "zrangebyscore", "zremrangebylex", "zremrangebyrank", "zremrangebyscore", "zrevrange",
      "zrevrangebylex", "zrevrangebyscore")
    set(.none, "msetex")
    set(.string, "move", "rename", "renamenx")
    set(.list, "linsert", "lpos", "lrem")
    set(.bits, "bitcount", "bitpos")
    set(.pairs, "lcs")
    set(.scanStep, "hscan", "sscan", "zscan")
    set(.expiredFields, "hgetall", "hkeys", "hrandfield", "hvals")
    set(.union, "sunion", "sunionstore", "zunion", "zunionstore")
    set(.intersection, "sinter", "sintercard", "sinterstore", "zinter", "zintercard", "zinterstore")
    set(.difference, "sdiff", "sdiffstore", "zdiff", "zdiffstore")
    set(.sort, "sort", "sort_ro")
    set(.range, "zrangestore")
    set(.geoSearch, "georadius", "georadius_ro", "georadiusbymember", "georadiusbymember_ro")
    set(.geoSearch, "geosearch", "geosearchstore")
    set(.autoClaim, "xautoclaim")
    set(.consumers, "xinfo", "xpending")
    set(.keys, "flushdb", "keys", "randomkey", "scan", "swapdb")
    set(.script, "eval", "eval_ro", "evalkeys", "evalkeys_ro", "evalquiet")
    return all
  }()
}

extension Shard {
  /// The cost of visiting one key in a scan of the keyspace.
  private static let keyBytes = 64
  /// The bytes that can be scanned in the time of one script step.
  static let scriptStepBytes = 16
  /// The bytes that can be scanned in the time of one insertion into a collection: 0.7
  /// microseconds, or twice that with a score.
  static let (itemBytes, scoredItemBytes) = (256, 512)
  /// How much cheaper it is to scan a list, or bits, than to copy them into a collection.
  private static let (listShare, bitsShare) = (4, 8)

  /// Whether a command may scan more than its arguments, its reply and what it removes.
  static func mayBeCostly(_ command: Command) -> Bool {
    CommandCost.all[Int(command.code)] != .none
  }

  /// The bytes that a command may have to scan, given the current values and the number of keys.
  func cost(of call: borrowing Invocation) -> Int {
    switch CommandCost.all[Int(call.command.code)] {
    case .none: return 0
    case .values: return sources(of: call).reduce(0) { $0 + byteCount(call[$1]) }
    case .union:
      return sources(of: call).reduce(0) {
        $0 + lookupCost(call[$1]) + storeCost(call[$1], by: call)
      }
    case .string:
      let isString = table.find(call[0])?.kind == ValueKind.string.rawValue
      return isString ? byteCount(call[0]) : 0
    case .list: return byteCount(call[0]) / Self.listShare
    case .bits: return bitsCost(call) / Self.bitsShare
    case .pairs:
      // LCS refuses more pairs than that.
      let pairs = min(byteCount(call[0]), valueBytesMax) * min(byteCount(call[1]), valueBytesMax)
      return min(pairs, valueBytesMax / 4) / 8
    case .scanStep: return scanStepCost(call)
    case .expiredFields: return expiredFieldCount(of: call[0]) * Self.itemBytes
    case .intersection:
      let sets = sources(of: call)
      let smallest = sets.min { itemCount(call[$0]) < itemCount(call[$1]) }
      return smallest.map { lookupCost(call[$0]) * sets.count + storeCost(call[$0], by: call) } ?? 0
    case .difference:
      let sets = sources(of: call)
      let all = sets.reduce(0) { $0 + lookupCost(call[$1]) }
      return sets.first.map {
        min(lookupCost(call[$0]) * sets.count, all) + storeCost(call[$0], by: call)
      } ?? 0
    case .sort: return lookupCost(call[0]) + buildCost(call[0]) + sortCost(call)
    case .range: return rangeCost(call)
    case .geoSearch: return geoSearchCost(call)
    case .autoClaim: return autoClaimCost(call)
    case .consumers: return consumersCost(call)
    case .keys: return keyspaceCost(call)
    case .script: return call[0].byteCount
    }
  }

  /// The bytes by which a command may extend a value through an offset, as SETRANGE does.
  func growth(by call: borrowing Invocation) -> Int {
    let claimed = call.command.claimedByteCount(of: call.arguments, from: 0)
    return claimed == 0 ? 0 : max(0, claimed - (table.find(call[0])?.value.byteCount ?? 0))
  }

  private func byteCount(_ key: RawSpan) -> Int { Int(clamping: table.usedBytes(of: key)) }

  /// The number of items in a collection; 0 if the key holds none.
  private func itemCount(_ key: RawSpan) -> Int {
    guard let entry = table.find(key), entry.kind != ValueKind.string.rawValue else { return 0 }
    return Collection(entry).count
  }

  /// The size of some items of a collection, assuming that all are equally large.
  func byteCount(_ key: RawSpan, items: Int) -> Int {
    let all = itemCount(key)
    return all == 0 ? 0 : (byteCount(key) / all + 1) * min(items, all)
  }

  /// The cost of scanning a value and looking up each of its items elsewhere.
  private func lookupCost(_ key: RawSpan) -> Int { byteCount(key) + 64 * itemCount(key) }

  /// The cost of copying a key's items into another collection, or of sorting them, however short
  /// they are.
  private func buildCost(_ key: RawSpan) -> Int {
    guard let entry = table.find(key) else { return 0 }
    let hasScores = ValueKind(stored: entry.kind) == .sortedSet
    return itemCount(key) * (hasScores ? Self.scoredItemBytes : Self.itemBytes)
  }

  /// As `buildCost`, but 0 for a command that does not store its result.
  private func storeCost(_ key: RawSpan, by call: borrowing Invocation) -> Int {
    call.command.isReadOnly ? 0 : buildCost(key)
  }

  /// The positions of the key arguments, except those that are only overwritten.
  private func sources(of call: borrowing Invocation) -> [Int] {
    let uses = call.command.keys?.uses ?? []
    var (sources, number) = ([Int](), 0)
    for position in call.command.keyPositions(ofPacked: call.arguments) {
      let use = uses[min(number, uses.count - 1)]
      // Redis describes the destination of SINTERSTORE, and no other, as "RW update".
      let isWrittenOver = use.hasPrefix("OW") || use == "RW update" && uses.count > 1
      if !isWrittenOver { sources.append(position) }
      number += 1
    }
    return sources
  }

  /// The cost of one HSCAN, SSCAN or ZSCAN.
  private func scanStepCost(_ call: borrowing Invocation) -> Int {
    var (count, matchFactor) = (Int64(10), 1)
    // NOVALUES shifts the other options.
    for index in stride(
      from: 2, to: call.count - 1, by: clusterVersion.has(.redis74Commands) ? 1 : 2)
    {
      if call.arguments.equals(index, "COUNT") { count = call[index + 1].integer ?? count }
      if call.arguments.equals(index, "MATCH") { matchFactor = Self.matchFactor(call[index + 1]) }
    }
    return matchFactor * byteCount(call[0], items: Int(clamping: max(count, 0)))
  }

  /// How much slower matching a pattern may be than reading a name: several stars cause
  /// backtracking.
  private static func matchFactor(_ pattern: RawSpan) -> Int {
    let stars = (0..<pattern.byteCount).count { pattern.byte($0) == UInt8(ascii: "*") }
    return stars > 1 ? max(1, pattern.byteCount / 8) : 1
  }

  private func keyspaceCost(_ call: borrowing Invocation) -> Int {
    let (all, own) = (Int(table.count), table.count(of: call.database))
    switch call.command.name {
    // RANDOMKEY visits a few keys, and skips those of other databases in between.
    case "randomkey": return own == 0 ? 0 : all / own * Self.keyBytes
    case "flushdb" where own == 0 || own == all: return 0
    case "keys": return all * Self.keyBytes * Self.matchFactor(call[0])
    case "scan" where clusterVersion.has(.redis74Commands):
      var (count, matchFactor) = (10, 1)
      for index in stride(from: 1, to: call.count - 1, by: 2) {
        if call.arguments.equals(index, "MATCH") { matchFactor = Self.matchFactor(call[index + 1]) }
        guard call.arguments.equals(index, "COUNT") else { continue }
        count = Int(clamping: max(call[index + 1].integer ?? 0, 0))
      }
      return own == 0 ? 0 : min(count, own) * (all / own) * Self.keyBytes * matchFactor
    default: return all * Self.keyBytes
    }
  }
}
