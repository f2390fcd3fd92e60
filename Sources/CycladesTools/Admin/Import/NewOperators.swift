/// Operators of Redis 8, computed with the commands of Redis 7.0.
enum NewOperators {
  typealias Words = ServerChanges.Words

  /// `BITOP DIFF | DIFF1 | ANDOR | ONE destination key...`, through temporary keys.
  static func bitOperation(_ words: Words) -> [Words]? {
    guard words.count > 3 else { return nil }
    let temporary = (0..<3).map { words[2] + "\0cyclades-import-\($0)".utf8 }
    let (any, more, both) = (temporary[0], temporary[1], temporary[2])
    let (destination, first) = (words[2], words[3])
    func operation(_ name: String, _ keys: [UInt8]...) -> Words {
      [words[0], Array(name.utf8)] + keys
    }
    var steps = [operation("OR", any) + words[4...]]
    switch ServerChanges.name(words[1]) {
    case "ANDOR": steps += [operation("AND", destination, first, any)]
    case "DIFF":
      steps += [operation("OR", more, first, any), operation("XOR", destination, more, any)]
    case "DIFF1":
      steps += [operation("OR", more, first, any), operation("XOR", destination, more, first)]
    case "ONE":
      steps = words[3...].flatMap {
        [
          operation("AND", both, any, $0), operation("OR", more, more, both),
          operation("OR", any, any, $0),
        ]
      }
      steps += [operation("XOR", destination, any, more)]
    default: return nil
    }
    return steps + [[Array("DEL".utf8)] + temporary]
  }

  /// `ZUNIONSTORE` or `ZINTERSTORE` with `AGGREGATE COUNT`, in which every member's score is 1.
  static func counting(_ words: Words) -> [Words]? {
    guard words.count > 3, let count = Int(ServerChanges.name(words[2])),
      (1...words.count - 3).contains(count)
    else { return nil }
    let options = words[(3 + count)...].map(ServerChanges.name)
    guard options.last(where: ["SUM", "MIN", "MAX", "COUNT"].contains) == "COUNT" else {
      return nil
    }
    let weights = options.lastIndex(of: "WEIGHTS").map { options[($0 + 1)...].prefix(count) } ?? []
    let needed = ServerChanges.name(words[0]) == "ZINTERSTORE" ? count : 1
    let head: Words = ["EVAL", script, "\(count + 1)"].map { Array($0.utf8) }
    let tail: Words = (["\(needed)"] + weights).map { Array($0.utf8) }
    return [head + [words[1]] + Array(words[3..<3 + count]) + tail]
  }

  private static let script = """
    local members, sums, counts = {}, {}, {}
    for i = 2, #KEYS do
      for _, member in ipairs(redis.call('ZUNION', 1, KEYS[i])) do
        if not counts[member] then members[#members + 1] = member end
        local sum = (sums[member] or 0) + tonumber(ARGV[i] or 1)
        sums[member], counts[member] = sum == sum and sum or 0, (counts[member] or 0) + 1
      end
    end
    redis.call('DEL', KEYS[1])
    for _, member in ipairs(members) do
      if counts[member] >= tonumber(ARGV[1]) then redis.call('ZADD', KEYS[1], sums[member], member) end
    end
    """
}
