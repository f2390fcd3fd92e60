import CycladesActorTesting
import CycladesState
import Testing

@testable import CycladesActors

@Suite struct OldActorLogTests {
  @Test func itsMessagesAndTimersRunOnce() throws { try OldActorLog.simulate(seed: 1) }
}

/// Starts a cluster from logs in format 1, as a release that was killed has left them. Of their messages,
/// some have not left, some have arrived without their sender knowing, and some are acknowledged.
struct OldActorLog {
  struct Violation: Error { var message: String }

  private let simulation: ActorSimulation
  private var commands: [(shard: Int, bytes: [UInt8])] = []
  /// By till, what it must sell from messages, in their order, and from timers.
  private var sent: [String: [String]] = [:]
  private var timed: [String: Set<String>] = [:]

  private static let shardCount = 2
  private static let tills = ["a", "b", "c", "d"]
  /// Its shard sends all messages, so that they have one order.
  private static let sender = address("sender")

  static func simulate(seed: UInt64) throws {
    var options = ActorOptions()
    options.shards = shardCount
    try ActorSimulation.run([Till.self], seed: seed, options: options) { simulation in
      var log = Self(simulation: simulation)
      try log.write()
      await simulation.writeOldLog(log.commands)
      try await log.check()
    }
  }

  private static func address(_ key: String) -> ActorAddress {
    ActorAddress(type: Till.typeName, key: key)
  }

  private static func sale(_ item: String) throws -> Invocation {
    Invocation(method: "sell(_:)", arguments: Arguments([try .init(encoding: item)]))
  }

  private static func shard(of actor: ActorAddress) -> Int { actor.key.shard(among: shardCount) }

  /// The key makes a repetition harmless.
  private mutating func append(_ kind: ActorCommand.Kind, to shard: Int) {
    let key = IdempotencyKey.ofCall(name: "old \(commands.count)", sequence: 1)
    commands.append((shard, ActorCommand(kind).encoded(key: key)))
  }

  private mutating func append(_ command: HandlerCommand, to shard: Int) {
    commands.append((shard, ExtendedCommand.handler(command).encoded()))
  }

  private mutating func commit(_ effects: TurnEffects, of actor: ActorAddress) {
    let (epoch, consumed, flags) = (UInt64(1), UInt64(0), UInt8(0))
    let bytes = Reply.bytes {
      actor.append(to: &$0)
      $0.append(littleEndian: epoch)
      $0.append(littleEndian: consumed)
      $0.append(flags)
      $0.append(field: SmallBytes.empty)
      effects.appendLists(to: &$0)
    }
    append(.commit(bytes), to: Self.shard(of: actor))
  }

  private mutating func write() throws {
    for shard in 0..<Self.shardCount {
      append(.register(Outbox.handlerName, type: Outbox.eventType, backlogMax: .max), to: shard)
      append(.claim, to: shard)
    }
    var messages: [OutgoingMessage] = []
    for number in 1...simulation.random(in: 4..<16) {
      let till = Self.tills[simulation.random(in: 0..<Self.tills.count)]
      let envelope = Envelope(actor: Self.address(till), invocation: try Self.sale("\(number)"))
      commit(TurnEffects(messages: [envelope]), of: Self.sender)
      messages.append(OutgoingMessage(index: UInt64(number), envelope: envelope))
      sent[till, default: []].append("\(number)")
    }
    let source = Self.shard(of: Self.sender)
    let arrived = messages.prefix(simulation.random(in: 0..<messages.count))
    for shard in 0..<Self.shardCount {
      let own = arrived.filter { Self.shard(of: $0.envelope.actor) == shard }
      append(.deliver(Delivery(source: UInt32(source), mailboxMax: 100, messages: own)), to: shard)
    }
    let acknowledged = UInt64(simulation.random(in: 0..<arrived.count + 1))
    append(.acknowledge(Outbox.handlerName, through: acknowledged), to: source)
    for till in Self.tills {
      // The first fires before the upgrade.
      let timers = try [0, simulation.random(in: 1..<3000)].map { delay in
        timed[till, default: []].insert("timer \(delay)")
        return TurnEffects.Timer(
          name: "\(delay)", setting: (UInt64(delay), try Self.sale("timer \(delay)")))
      }
      commit(TurnEffects(timers: timers), of: Self.address(till))
    }
  }

  private func check() async throws {
    for till in Self.tills {
      let (messages, timers) = (sent[till] ?? [], timed[till] ?? [])
      _ = await receipts(of: till, atLeast: messages.count + timers.count)
    }
    // A duplicate may come later.
    await simulation.sleep(for: .seconds(3))
    for till in Self.tills {
      let found = await receipts(of: till, atLeast: 0)
      let timers = found.filter { $0.hasPrefix("timer") }
      guard timers.sorted() == timed[till]?.sorted(),
        found.filter({ !timers.contains($0) }) == sent[till] ?? []
      else { throw Violation(message: "till \(till) has sold \(found)") }
    }
  }

  private func receipts(of till: String, atLeast count: Int) async -> [String] {
    while true {
      if let found = try? await simulation.cluster.till(till).receipts(), found.count >= count {
        return found
      }
      await simulation.sleep(for: .milliseconds(200))
    }
  }
}
