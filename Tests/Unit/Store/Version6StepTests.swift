import CycladesStateMachine
import CycladesTransport
import Testing

@testable import CycladesStore

@Suite("The steps of cluster version 6")
struct Version6StepTests {
  /// Applies each logged step to one replica of its shard as it is, and to another in the old form.
  private final class Host: TransactionHost {
    let table = SlotTable(foundingCount: 4)
    let replicas = (0..<4).map { _ in [StoreShard(seed: 1), StoreShard(seed: 1)] }
    let time: UInt64 = 1_700_000_000_000
    let now = Instant(nanoseconds: 1)
    let version = ClusterVersion.floor
    let node: UInt32 = 1
    var replies: [() -> Void] = []
    var kinds: Set<Version6Kind> = []
    private var slot: UInt64 = 0

    func isReachable(_ shard: Int) -> Bool { true }
    func schedule(after delay: Duration, _ body: @escaping () -> Void) {
      if delay == .zero { replies.append(body) }
    }
    func refreshTable(keeping patterns: [[UInt8]]) {}

    func submit(
      _ step: [UInt8], to shard: Int, isWrite: Bool, late: (([UInt8]) -> Void)?,
      _ done: @escaping (Outcome, [UInt8]) -> Void
    ) {
      slot += 1
      let context = ApplyContext(group: UInt32(shard), slot: slot, time: time)
      var (reply, oldReply) = (Reply(), Reply())
      if isWrite {
        let old = oldForm(of: step)
        replicas[shard][0].apply(step.rawSpan, context, reply: &reply)
        replicas[shard][1].apply(old.rawSpan, context, reply: &oldReply)
        let bytes = oldReply.bytes
        let result = StepResult(decoding: bytes.rawSpan)
        if old != step { #expect(result?.slot == slot) }
      } else {
        replicas[shard][0].read(step.rawSpan, context, reply: &reply)
      }
      replies.append { [bytes = reply.bytes] in done(.done, bytes) }
    }

    private func oldForm(of request: [UInt8]) -> [UInt8] {
      func encode<Step: Version6Step>(_ kind: (Step) -> Version6Kind) -> [UInt8] {
        var step = Step(decoding: request.rawSpan, at: StepKind.headerBytes)!
        let kind = kind(step)
        kinds.insert(kind)
        var bytes = Reply()
        bytes.append(littleEndian: StepKind.code)
        kind.encode(to: &bytes)
        try? step.fields(of: kind, &bytes)
        return bytes.bytes
      }
      guard PackedCommand.code(of: request.rawSpan) == StepKind.code else { return request }
      switch StepKind(rawValue: request[StepKind.headerBytes - 1]) {
      case .prepare: return encode { (step: Prepare) in step.trial == nil ? .prepare : .trial }
      case .decide: return encode { (step: Decide) in step.conclusion == nil ? .decide : .conclude }
      case .commit: return encode { (_: Commit) in .commit }
      case .release: return encode { (_: Release) in .release }
      case .forget: return encode { (_: Forget) in .forget }
      default: return request
      }
    }
  }

  /// Of four shards, `b` is in the first, `c` in the second, `d` in the third and `a` in the last.
  @Test("are replayed with the effects of today's", .enabled(if: Script.isSupported))
  func replay() {
    let host = Host()
    let coordinator = TransactionCoordinator(host, id: 1, timeout: .seconds(1))
    defer { coordinator.release() }
    for shard in 0..<4 {
      host.submit(PackedCommand.upgrade(to: .v6), to: shard, isWrite: true, late: nil) { _, _ in }
    }
    let script = "return redis.call('INCRBY', redis.call('GET', 'c'), redis.call('INCR', 'd'))"
    var replies: [String] = []
    for line in [
      ["MSET", "a", "b", "b", "1", "d", "5"], ["RENAME", "a", "c"], ["EVAL", script, "0"],
      ["MSETNX", "a", "1", "b", "1"], ["DEL", "c", "d"],
    ] {
      let words = bytes(line)
      let packed = PackedCommand.pack(found(words[0])!, Array(words.dropFirst()), .v2)
      coordinator.run(line[0] == "EVAL" ? ScriptContext().wrap(packed) : packed) {
        replies.append(String(decoding: $0.completion.reply.dropLast(2), as: UTF8.self))
      }
      while !host.replies.isEmpty {
        host.replies.removeFirst()()
        coordinator.sendHeldCommits()
      }
      #expect(host.replicas.allSatisfy { $0[0].digest == $0[1].digest }, "\(line)")
    }
    #expect(replies == ["+OK", "+OK", ":7", ":0", ":2"])
    #expect(host.kinds.isSuperset(of: [.prepare, .trial, .decide, .conclude, .commit, .forget]))
  }
}
