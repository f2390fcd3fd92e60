import CycladesClient
import CycladesPaxos
import CycladesTesting

// Requests whose replies are checked at once, outside the history.
extension TransactionWorkload {
  /// Lists all keys. None may be missing that existed before, and none may show that exists only
  /// within a transaction.
  func readKeyspace(_ client: PipelineClient) {
    let count = existing.count
    func check(_ keys: [StoreReply], by command: String) {
      let names = Set(keys.compactMap(\.string))
      if let key = existing[..<count].first(where: { !names.contains(Self.name($0)) }) {
        fail("\(command) has missed key \(key)")
      }
      if names.contains(where: { $0.hasPrefix("temporary") }) {
        fail("\(command) has seen half a transaction")
      }
    }
    func scan(from cursor: String, _ found: [StoreReply]) {
      client.send([["SCAN", cursor, "COUNT", "\(count / 8 + 1)"]]) { [self] replies in
        guard outcome(of: replies?[0]) == .done, let page = replies?[0].array,
          let next = page[0].string
        else { return }
        let all = found + (page[1].array ?? [])
        next == "0" ? check(all, by: "SCAN") : scan(from: next, all)
      }
    }
    switch random.index(below: 3) {
    case 0: scan(from: "0", [])
    case 1:
      client.send([["KEYS", "*"]]) { [self] in
        if outcome(of: $0?[0]) == .done { check($0?[0].array ?? [], by: "KEYS") }
      }
    default:
      client.send([["MULTI"], ["KEYS", "*"], ["EXEC"]]) { [self] replies in
        guard outcome(of: replies?.last) == .done, let keys = replies?.last?.array?[0].array else {
          return
        }
        check(keys, by: "KEYS in a transaction")
        if Set(keys).count < keys.count { fail("a key is in two shards") }
      }
    }
  }

  /// Increments counters while they expire. Each must go on, or start again at 1.
  func checkExpiry(_ client: PipelineClient) {
    let keys = (0..<3).map { _ in "counter:\(nextNumber())" }
    let (rounds, span) = redoesCommits ? (12, 16) : (4, 4)
    let lifetimes = keys.map { _ in "\(1 + random.index(below: span << random.index(below: 4)))" }
    let writes = keys.map { ["INCR", $0] } + (redoesCommits ? keys.map { ["LPOP", $0] } : [])
    var last: [Int]?
    func send(_ round: Int) {
      let start = round == 0 ? zip(keys, lifetimes).map { ["SET", $0, "100", "PX", $1] } : []
      let isLast = round == rounds - 1
      client.send([["MULTI"]] + start + writes + (isLast ? [["DEL"] + keys] : []) + [["EXEC"]]) {
        [self] replies in
        // A pipeline's rounds mostly run at one instant, so no key would expire among them.
        if redoesCommits, !isLast, replies != nil { send(round + 1) }
        guard outcome(of: replies?.last) == .done, round == 0 || last != nil else {
          return last = nil
        }
        let counts = (replies?.last?.array ?? []).compactMap(\.integer).prefix(keys.count)
        if zip(counts, last ?? []).contains(where: { $0 != $1 + 1 && $0 != 1 }) {
          fail("a counter has expired between prepare and commit")
        }
        last = Array(counts)
      }
    }
    for round in 0..<(redoesCommits ? 1 : rounds) { send(round) }
  }

  /// Nothing may change while a backup holds the shards.
  func checkHold(_ client: PipelineClient) {
    let read = ["MGET"] + (0..<8).map { _ in Self.name(someKey()) }
    client.send([["CYCLADES", "EXPORT", "HOLD"], read]) { [self] first in
      guard let first else { return }
      client.send([read]) { [self] second in
        guard let second else { return }
        client.send([["CYCLADES", "EXPORT", "RELEASE"]]) { [self] last in
          guard last?[0].integer == 1, let before = first[1].array, let after = second[0].array
          else { return }
          if before != after { fail("keys have changed while a backup held the shards") }
        }
      }
    }
  }
}
