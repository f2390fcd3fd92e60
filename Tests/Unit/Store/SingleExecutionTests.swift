import CycladesStateMachine
import Testing

@testable import CycladesStore

/// Compares a replica that keeps the values of its trials with one that is restored before each step.
@Suite("Transactions run their writes once")
struct SingleExecutionTests {
  private let kept = Harness()
  private var restored = Harness()
  private let attempt: Attempt
  private var versionsBefore: [UInt8] = []
  /// The commands that `kept` has run, each time that it did.
  private var keptRuns: [String] = []

  private static let watch = PackedCommand.watch(bytes("n h l long x new"))

  init() {
    attempt = Attempt(id: TransactionID(coordinator: 1, number: 1), time: kept.time)
    for replica in [kept, restored] {
      for line in [
        "SET n 1", "HSET h f 1", "RPUSH l 1 2 3", "SETRANGE long 999 x", "XADD x 1 f v",
        "XGROUP CREATE x g 0",
      ] { _ = replica.run(bytes(line)) }
      versionsBefore = Self.apply(Self.watch, to: replica)
    }
    Self.observe(kept)
  }

  private static func observe(_ replica: Harness) {
    let log = SlowLog()
    log.limits.microseconds = 0
    replica.shard.slowLog = log
    replica.shard.noteEvents(KeyEvents.Kinds("KA")!, KeyEvents.Signal())
  }

  private static func apply(_ entry: [UInt8], to replica: Harness) -> [UInt8] {
    var reply = Reply()
    replica.shard.advance(to: replica.time)
    replica.shard.apply(
      entry.rawSpan, ApplyContext(group: 0, slot: replica.slot, time: replica.time), reply: &reply)
    replica.slot += 1
    return reply.bytes
  }

  private func packed(_ line: some StringProtocol) -> [UInt8] {
    let words = bytes(String(line))
    return PackedCommand.pack(found(words[0])!, Array(words.dropFirst()), .v2)
  }

  /// The commands that a replica has run in the last step.
  private func runs(_ replica: Harness) -> [String] {
    replica.shard.slowLog!.entries.map {
      $0.words.map { String(decoding: $0, as: UTF8.self) }.joined(separator: " ")
    }
  }

  private mutating func step<Step: TransactionStep>(_ step: Step) throws {
    restored = try restored.restored()
    Self.observe(restored)
    // The slow log would merge the runs of one transaction's steps.
    kept.shard.slowLog!.removeAll()
    let request = step.packed(as: Step.kind)
    let reply = Self.apply(request, to: kept)
    keptRuns += runs(kept)
    let result = Result<Step.Answer, StepError>(decoding: reply.rawSpan)
    _ = try #require(result).get()
    #expect(reply == Self.apply(request, to: restored))
    #expect(kept.shard.stateDigest == restored.shard.stateDigest)
  }

  private mutating func trial(_ calls: [Call], isOpen: Bool = true) throws {
    try step(
      Prepare(
        attempt: attempt, share: Share(slots: 0..<KeySlot.count),
        trial: Trial(isOpen: isOpen, calls: calls)))
  }

  private mutating func commit(_ calls: [Call] = []) throws {
    let before = kept.shard.digest
    let writes = WriteBack(commands: calls.isEmpty ? [] : calls.map(\.replayed).encoded)
    try step(Commit(id: attempt.id, writeBack: writes))
    #expect(kept.shard.digest != before && kept.shard.usedBytes == restored.shard.usedBytes)
    let events = [kept, restored].map { $0.shard.takeEvents().map { "\($0.name) \($0.key)" } }
    #expect(events[0] == events[1] && !events[0].isEmpty)
    let versions = [kept, restored].map { Self.apply(Self.watch, to: $0) }
    #expect(versions[0] == versions[1] && versions[0] != versionsBefore)
  }

  private func calls(_ lines: [String]) -> [Call] {
    lines.enumerated().map { Call(number: UInt32($0 + 1), bytes: packed($1)) }
  }

  private static let programs = [
    ["incr n", "decr n", "hset h g 2", "setnx new 1"],
    ["append long y", "setrange long 5 z", "expire long 9", "setbit long 90000 1"],
    ["setnx n 5", "lpop l 2", "rename l new", "rpush l 7", "del h"],
    ["xadd x 2 f v", "xtrim x maxlen 1", "xack x g 1", "xgroup createconsumer x g c"],
  ]

  @Test("a prepared share, on watched keys and large strings", arguments: programs)
  mutating func prepared(lines: [String]) throws {
    var commands = Reply()
    for line in lines { commands.append(sized: packed(line)) }
    try step(Prepare(attempt: attempt, share: Share(commands: commands.bytes)))
    try commit()
    #expect(keptRuns == lines && runs(restored) == lines)
  }

  @Test("interactive calls, in one trial or in one each", arguments: programs, [false, true])
  mutating func interactive(lines: [String], isStepwise: Bool) throws {
    let calls = calls(lines)
    if isStepwise {
      for index in calls.indices {
        try trial(calls[..<index].map(\.replayed) + [calls[index]], isOpen: index > 0)
      }
    } else {
      try trial(calls, isOpen: false)
    }
    try commit(calls)
    #expect(keptRuns == lines && runs(restored) == lines)
  }

  @Test("a write that followed a wrong guess costs only the writes of its own key")
  mutating func wrongGuess() throws {
    let calls = calls(["incr n", "hset h g 2", "incrby n 5", "rpush l wrong", "rpush l right"])
    try trial(Array(calls[..<4]), isOpen: false)
    try trial([calls[4]])
    try commit([calls[0], calls[1], calls[4]])
    #expect(keptRuns.dropFirst(5) == ["incr n"])
  }

  @Test(
    "a kept write that restores a key overrides an earlier one that runs again",
    arguments: [["set new 1", "del new"], ["expire long 9", "persist long"]])
  mutating func restoring(pair: [String]) throws {
    let calls = calls([pair[0], "incr n", pair[1], "exists new long"])
    let writes = [calls[0], calls[2]]
    try trial(writes, isOpen: false)
    try trial(writes.map(\.replayed) + [calls[3]])
    try commit(Array(calls[..<3]))
  }

  @Test("a command with a borrowed key")
  mutating func borrowed() throws {
    let (owner, key) = (Harness(), Array("other".utf8))
    _ = owner("RPUSH", "other", "a", "b")
    var records = Reply()
    owner.shard.shard.appendRecords(of: key, to: &records)
    let call = Call(
      kind: .combine, number: 1, bytes: packed("rpoplpush other l"),
      loans: [Loan(key: key, isWritable: true)], values: [TransferredValue(records: records.bytes)])
    try trial([call], isOpen: false)
    try commit([call])
    #expect(keptRuns == ["rpoplpush other l"] && kept("EXISTS", "other") == ":0\r\n")
  }

  @Test(
    "writes whose values cannot be kept run again",
    arguments: ["xreadgroup group g c streams x >", "flushall"])
  mutating func repeated(line: String) throws {
    let calls = calls([line, "xadd x 2 f v"])
    try trial(calls, isOpen: false)
    try commit(calls)
    #expect(keptRuns.count == 4)
  }
}

extension Call {
  fileprivate var replayed: Call {
    var call = self
    call.isReplay = true
    return call
  }
}
