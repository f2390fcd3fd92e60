import CycladesClient
import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTesting

/// Random transactions, pipelines and scans on the plain port, and the checks of their replies.
///
/// The lists of an ``AppendHistory`` are strings of fixed-width numbers, so that APPEND replies with a
/// position. A key is retired after a few appends.
package final class TransactionWorkload: Workload {
  /// The commands of a transaction that appear in the history.
  enum Step {
    case append(key: Int, value: Int, name: String? = nil)
    case read([Int])
    case other([String])
  }

  package internal(set) var history = AppendHistory()
  /// The first wrong reply.
  package private(set) var failure: String?
  package private(set) var doneCount = 0
  /// Whether to check the hold of a backup, which stops all writes only while there are several shards.
  package var checksHolds = false
  /// Whether scripts need not declare their keys. In a log of cluster version 5 they must.
  package var usesUndeclaredKeys = true
  /// Whether a disk has been full, so that writes may be refused.
  package var mayLackSpace = false
  /// Of a thousand requests, how many read all keys.
  package var scanRate = 40
  package var trace: ((String) -> Void)?

  var random: SplitMix
  /// The keys that are known to exist, in the order in which that became known.
  private(set) var existing: [Int] = []
  private var isExisting: Set<Int> = []
  private var active: [(key: Int, appends: Int)]
  private(set) var keyCount = 0
  private var lastNumber = 0
  private let overwrites = OverwriteCheck()
  /// Whether sessions are opened for a slot range, as those of jobs are.
  private let anchorsSessions: Bool
  /// Whether the transactions on counters hold commands that fail. Their commits then run the
  /// commands again, where others install the values that were prepared.
  let redoesCommits: Bool
  /// Once the workload is ending: the keys whose final values are still to be read.
  private var unread: [Int]?

  private static let width = 9
  private static let appendsMax = 12
  private static let script =
    "return {redis.call('APPEND', KEYS[1], ARGV[1]), redis.call('APPEND', KEYS[2], ARGV[2]), redis.call('GET', KEYS[3])}"

  private static let undeclaredScript =
    "local a = redis.call('APPEND', ARGV[3], ARGV[1]) return {a, a > 0 and redis.call('APPEND', ARGV[4], ARGV[2]), redis.call('GET', ARGV[5])}"

  /// - Parameter keys: how many keys are in use at a time.
  package init(keys: Int, seed: UInt64) {
    (random, active, keyCount) = (SplitMix(seed: seed), (0..<keys).map { ($0, 0) }, keys)
    anchorsSessions = seed % 4 == 0
    redoesCommits = seed % 8 == 1
  }

  /// Ends the random requests. Clients then read all keys once.
  package func end() { unread = unread ?? Array(0..<keyCount) }

  /// Whether clients have nothing left to begin.
  package var isOver: Bool { unread?.isEmpty == true }

  package func opened(_ client: PipelineClient) { client.number = nextNumber() }

  /// The run reports a failure only when it ends, so the trace shows when it happened.
  package func fail(_ message: String) {
    trace?("the workload fails: \(message)")
    failure = failure ?? message
  }

  func nextNumber() -> Int {
    lastNumber += 1
    return lastNumber
  }

  static func name(_ key: Int) -> String { "list:\(key)" }

  /// Sends a client's next requests.
  package func next(for client: PipelineClient) {
    if unread != nil { return readFinalValues(client) }
    if random.index(below: 1000) < scanRate { return readKeyspace(client) }
    switch random.index(below: 23) {
    case 0: numbered(client)
    case 1: checkExpiry(client)
    case 2 where checksHolds && random.chance(200): checkHold(client)
    case 3...5: for _ in 0..<2 + random.index(below: 6) { single(.read([someKey()]), client) }
    case 6...11: for _ in 0..<2 + random.index(below: 6) { single(someStep(), client) }
    case 20...22: overwrites.write(random.index(below: 4), client, self)
    default: for _ in 0..<1 + random.index(below: 3) { transaction(client) }
    }
  }

  func someKey() -> Int { active[random.index(below: active.count)].key }

  private func keyToWrite() -> Int {
    let index = random.index(below: active.count)
    if active[index].appends == Self.appendsMax {
      active[index] = (keyCount, 0)
      keyCount += 1
    }
    active[index].appends += 1
    return active[index].key
  }

  private func append(to key: Int? = nil, as name: String? = nil) -> Step {
    .append(key: key ?? keyToWrite(), value: nextNumber(), name: name)
  }

  private func someStep() -> Step { random.chance(600) ? append() : .read([someKey()]) }

  private static func words(_ step: Step) -> [String] {
    switch step {
    case .append(let key, let value, let other):
      [
        "APPEND", other ?? name(key),
        String(repeating: "0", count: width - String(value).count) + String(value),
      ]
    case .read(let keys): [keys.count == 1 ? "GET" : "MGET"] + keys.map(name)
    case .other(let words): words
    }
  }

  // MARK: - Requests

  private func single(
    _ step: Step, _ client: PipelineClient, then next: ((AppendHistory.Outcome) -> Void)? = nil
  ) {
    let number = history.begin(connection: client.number)
    client.send([Self.words(step)]) { [self] replies in
      let outcome = outcome(of: replies?[0])
      record(number, outcome, [step], replies)
      next?(outcome)
    }
  }

  private func transaction(_ client: PipelineClient) {
    var (steps, watched) = ((0..<2 + random.index(below: 3)).map { _ in someStep() }, [Int]())
    var commands: [[String]]?
    switch random.index(below: 8) {
    case 0: return single(.read([someKey(), someKey(), someKey()]), client)
    case 1: return single(someStep(), client)
    case 2:
      let (key, other) = (keyToWrite(), "temporary:\(random.index(below: 8))")
      steps += [
        append(to: key), .other(["RENAME", Self.name(key), other]), append(to: key, as: other),
        .other(["RENAME", other, Self.name(key)]),
      ]
    case 3:
      steps.append(.other(["MSETNX", Self.words(steps[0])[1], "", Self.words(steps[1])[1], ""]))
    case 4 where Script.isSupported:
      steps = [append(), append(), .read([someKey()])]
      let words = steps.map(Self.words)
      commands = [["EVAL", Self.script, "3"] + words.map { $0[1] } + [words[0][2], words[1][2]]]
    case 6 where Script.isSupported && usesUndeclaredKeys:
      steps = [append(), append(), .read([someKey()])]
      let words = steps.map(Self.words)
      commands = [
        ["EVAL", Self.undeclaredScript, "0", words[0][2], words[1][2]] + words.map { $0[1] }
      ]
    case 5: watched = [someKey(), someKey()]
    default: break
    }
    let watch =
      watched.isEmpty ? [] : [["WATCH"] + watched.map(Self.name), Self.words(.read(watched))]
    let number = history.begin(connection: client.number)
    client.send(commands ?? watch + [["MULTI"]] + steps.map(Self.words) + [["EXEC"]]) {
      [self] replies in
      if !watched.isEmpty, replies?.last == .null { return record(number, .notDone, steps, nil) }
      let (outcome, results) = (outcome(of: replies?.last), replies?.last?.array ?? [])
      // What was read under WATCH counts as read by the transaction.
      guard !watched.isEmpty, let read = replies?[1], read.array != nil else {
        return record(number, outcome, steps, results)
      }
      record(number, outcome, [.read(watched)] + steps, [read] + results)
    }
  }

  /// Sends a numbered transaction twice.
  private func numbered(_ client: PipelineClient) {
    let steps = [append(), append(), someStep()]
    let commands = steps.map(Self.words)
    let key = Array(commands[0][1].utf8)
    let anchor = anchorsSessions ? random.index(below: KeySlot.count - 1) : nil
    let slots = anchor.map { [$0, $0 + 1] } ?? [Int(KeySlot(key.rawSpan).rawValue)]
    client.send([["CYCLADES", "SESSION"] + slots.map { "\($0)" }]) { [self] replies in
      if anchor != nil, case .error(let error) = replies?[0], error.kind == "CROSSSLOT" { return }
      guard outcome(of: replies?[0]) == .done, let session = replies?[0].integer else { return }
      let words =
        ["CYCLADES", "ONCE", "\(session)", "1", "1", "EXEC", "3"]
        + commands.flatMap { ["\($0.count)"] + $0 }
      let number = history.begin(connection: client.number)
      client.send([words, words]) { [self] replies in
        let outcomes = [replies?[0], replies?[1]].map(outcome)
        if outcomes == [.done, .done], replies?[0] != replies?[1] {
          fail("a numbered transaction was executed twice")
        }
        let known: AppendHistory.Outcome =
          outcomes.contains(.done) ? .done : outcomes.contains(.unknown) ? .unknown : .notDone
        record(number, known, steps, replies?.compactMap(\.array).first)
        if known == .done, SessionID.anchor(of: session) != nil { reuseNumber(of: session, client) }
      }
    }
  }

  /// An anchored session replays its transaction for the key of any shard.
  private func reuseNumber(of session: Int, _ client: PipelineClient) {
    client.send([["CYCLADES", "ONCE", "\(session)", "1", "1", "EXISTS", Self.name(someKey())]]) {
      [self] replies in
      if outcome(of: replies?[0]) == .done, replies?[0].array == nil {
        fail("a sequence number was used twice")
      }
    }
  }

  private func readFinalValues(_ client: PipelineClient) {
    guard let keys = unread.map({ Array($0.suffix(100)) }), !keys.isEmpty else { return }
    unread?.removeLast(keys.count)
    single(.read(keys), client) { [self] in if $0 != .done { unread? += keys } }
  }

  // MARK: - Replies

  func outcome(of reply: StoreReply?) -> AppendHistory.Outcome {
    guard case .error(let error) = reply else { return reply == nil ? .unknown : .done }
    if ["CLUSTERDOWN", "TRYAGAIN", "NOSESSION"].contains(error.kind) { return .notDone }
    if mayLackSpace, ["OOM", "EXECABORT"].contains(error.kind) { return .notDone }
    if !["UNKNOWNOUTCOME", "REPLYLOST"].contains(error.kind) {
      fail("a client got an unexpected error: \(error)")
    }
    return .unknown
  }

  private func record(
    _ number: Int, _ outcome: AppendHistory.Outcome, _ steps: [Step], _ replies: [StoreReply]?
  ) {
    trace?("T\(number) is \(outcome): \(steps.map(Self.words)) \(replies ?? [])")
    let replies = outcome == .done ? replies ?? [] : []
    if outcome == .done { doneCount += 1 }
    var operations: [AppendHistory.Operation] = []
    for (index, step) in steps.enumerated() {
      let reply = replies.dropFirst(index).first
      if outcome == .done, self.outcome(of: reply) != .done {
        fail("\(Self.words(step)) failed within a transaction")
      }
      switch step {
      case .append(let key, let value, _):
        operations.append(
          .append(key: key, value: value, length: reply?.integer.map { max(1, $0 / Self.width) }))
        if outcome == .done, isExisting.insert(key).inserted { existing.append(key) }
      case .read(let keys):
        guard let reply else { break }
        for (key, value) in zip(keys, reply.array ?? [reply]) {
          operations.append(.read(key: key, values: Self.values(value)))
        }
      case .other: break
      }
    }
    history.end(number, outcome, operations)
  }

  static func values(_ reply: StoreReply) -> [Int] {
    let digits = reply.bytes ?? []
    return stride(from: 0, to: digits.count, by: width).map {
      digits[$0...].prefix(width).reduce(0) { 10 * $0 + Int($1 & 15) }
    }
  }
}
