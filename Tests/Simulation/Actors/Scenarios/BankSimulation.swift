import CycladesActorTesting
import CycladesActors
import Foundation
import Synchronization

/// Remembers every transfer and timer. Its version counts the runs that have changed it.
distributed actor Ledger: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var balance = 20, version = 0
    var sent = DurableArray<Int>(), received = DurableArray<Int>(), fired: [Int] = []
    var confirmations = DurableDictionary<Int, Int>()

    var confirmed: [Int] { confirmations.flatMap { repeatElement($0.key, count: $0.value) } }
  }
  struct Overdrawn: Error, Codable { var version: Int }
  @TaskLocal static var pipelinesCalls = false
  var state = State()

  distributed func read() -> State { state }

  /// Also tells the outside world what it sees.
  distributed func version(telling id: UUID) -> Int {
    if let last = state.sent.last { banks.withLock { $0[id] }?.seen.insert(last) }
    return state.version
  }

  distributed func transfer(_ id: Int, amount: Int, to payee: String) async throws -> Int {
    state.balance -= amount
    state.sent.append(id)
    guard state.balance >= 0 else { throw Overdrawn(version: state.version) }
    state.version += 1
    try await send(to: Ledger.self, payee) { try await $0.deposit(id, amount: amount, from: key) }
    try await schedule("\(id)", after: .milliseconds(id % 900)) { try await $0.fire(id) }
    return state.version
  }

  distributed func deposit(_ id: Int, amount: Int, from payer: String) async throws {
    state.balance += amount
    state.received.append(id)
    state.version += 1
    try await send(to: Ledger.self, payer) { try await $0.confirm(id) }
  }

  distributed func confirm(_ id: Int) {
    state.confirmations[id, default: 0] += 1
    state.version += 1
  }

  distributed func fire(_ id: Int) {
    state.fired.append(id)
    state.version += 1
  }
}

/// Its message fails until it is repaired, and its timer must fire all the same.
distributed actor Machine: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable, Equatable { var starts = 0, alarms = 0, jobs = 0, isRepaired = false }
  struct Broken: Error {}
  var state = State()

  distributed func read() -> State { state }
  distributed func alarm() { state.alarms += 1 }
  distributed func repair() { state.isRepaired = true }

  distributed func start() async throws {
    state.starts += 1
    try await send(to: Machine.self, key) { try await $0.work() }
    try await schedule("alarm", after: .milliseconds(300)) { try await $0.alarm() }
  }

  distributed func work() throws {
    guard state.isRepaired else { throw Broken() }
    state.jobs += 1
  }
}

/// Takes virtual time, and counts its runs outside its state.
distributed actor Sleeper: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  distributed func sleep(for duration: Duration, in id: UUID) async {
    guard let bank = banks.withLock({ $0[id] }) else { return }
    bank.runs[key, default: 0] += 1
    await bank.simulation.sleep(for: duration)
    state += 1
  }
}

private let banks = Mutex<[UUID: Bank]>([:])

/// Clients that move money, and check every outcome. Unchecked: a simulation has one thread.
private final class Bank: @unchecked Sendable {
  struct Violation: Error { var message: String }

  let simulation: ActorSimulation
  let keys = (0..<6).map { "account \($0)" }
  /// By key, the highest version that a completed call has shown, and those of acknowledged writes.
  var floor: [String: Int] = [:]
  var written: [String: Set<Int>] = [:]
  var acknowledged: Set<Int> = [], refused: Set<Int> = []
  var nextID = 0
  /// The transfers that methods have seen.
  var seen: Set<Int> = []
  let id = UUID()
  let isPipelined: Bool
  var runs: [String: Int] = [:]
  let options: ActorOptions
  let machines = (0..<3).map { "machine \($0)" }

  /// Whether a call can time out during an election.
  var isImpatient: Bool { options.callTimeout < .seconds(10) }

  init(_ simulation: ActorSimulation, _ options: ActorOptions, isPipelined: Bool) {
    self.isPipelined = isPipelined
    self.simulation = simulation
    self.options = options
  }

  func require(_ holds: Bool, _ message: @autoclosure () -> String) throws {
    if !holds { throw Violation(message: message()) }
  }

  func run() async throws {
    banks.withLock { $0[id] = self }
    defer { banks.withLock { $0[id] = nil } }
    try await withThrowingTaskGroup { group in
      for _ in 0..<6 {
        group.addTask { [self] in
          while simulation.now < .seconds(8), !Task.isCancelled {
            try await makeBurst()
            await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<250)))
          }
        }
      }
      for key in machines {
        group.addTask { [self] in
          await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<7000)))
          try? await simulation.cluster.actor(Machine.self, key).start()
        }
      }
      try await group.waitForAll()
    }
    await simulation.endFaults()
    try await audit()
    try await auditMachines()
    if isImpatient { try await overloadOneActor() }
  }

  /// Repeats a call that times out, because the shortest timeouts end before an election does.
  func patiently<Value>(_ call: (ActorCluster) async throws -> Value) async throws -> Value {
    let end = simulation.now + .seconds(10)
    while simulation.now < end {
      do { return try await call(simulation.cluster) } catch let error as ActorError {
        try require(error.code == .timeout, "\(error)")
      }
    }
    throw Violation(message: "an actor does not answer")
  }

  /// The longest pause between retries is 30 s, and one clock may run at 0.3 of the true speed.
  func expect(_ what: String, _ holds: () async throws -> Bool) async throws {
    let end = simulation.now + .seconds(120)
    while try await !holds() {
      try require(simulation.now < end, "no progress: \(what)")
      await simulation.sleep(for: .milliseconds(250))
    }
  }

  /// Calls that queue up for one actor, and share batches or follow each other's.
  func makeBurst() async throws {
    let key = keys[simulation.random(in: keys.indices)]
    try await withThrowingTaskGroup { group in
      repeat {
        group.addTask { [self] in try await makeCall(to: key) }
        await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<3)))
      } while simulation.random(in: 0..<2) == 0
      try await group.waitForAll()
    }
  }

  /// Versions order the calls on an actor, so its history is linearizable if they respect real time.
  func makeCall(to key: String) async throws {
    let (cluster, start) = (simulation.cluster, simulation.now)
    let (actor, least) = (cluster.actor(Ledger.self, key), floor[key, default: 0])
    nextID += 1
    let (id, version): (Int, Int)
    id = nextID
    do {
      if simulation.random(in: 0..<2) == 0 {
        version = try await actor.version(telling: self.id)
      } else {
        let payee = keys[simulation.random(in: keys.indices)]
        version = try await actor.transfer(id, amount: simulation.random(in: 1..<15), to: payee)
        acknowledged.insert(id)
        let isNew = written[key, default: []].insert(version).inserted
        try require(isNew && version > least, "\(key) wrote version \(version) after \(least)")
      }
    } catch let error as Ledger.Overdrawn {
      refused.insert(id)
      return try note(error.version, of: key, after: least)
    } catch let error as ActorError {
      if error.outcome == .notDone { refused.insert(id) }
      let isExcused = isImpatient && [.timeout, .overloaded].contains(error.code)
      return try require(
        isExcused || !simulation.isHealthy(cluster, since: start),
        "node \(cluster.node) and a majority are healthy, but \(error)")
    }
    try note(version, of: key, after: least)
  }

  func note(_ version: Int, of key: String, after least: Int) throws {
    try require(version >= least, "\(key) showed version \(version) after \(least)")
    floor[key] = max(floor[key, default: 0], version)
  }

  func audit() async throws {
    var states: [Ledger.State] = []
    var (sent, received, fired) = ([Int](), [Int](), [Int]())
    // The last messages and timers take a moment. Two equal readings are of one point in time.
    for _ in 0..<30 {
      await simulation.sleep(for: .milliseconds(500))
      let before = exchange(&states, with: []).map(\.version)
      for key in keys {
        states.append(try await patiently { try await $0.actor(Ledger.self, key).read() })
      }
      (sent, received, fired) = (
        states.flatMap(\.sent).sorted(), states.flatMap(\.received).sorted(),
        states.flatMap(\.fired).sorted()
      )
      if before == states.map(\.version), states.flatMap(\.confirmed).count >= sent.count,
        fired.count >= sent.count
      {
        break
      }
    }
    try require(Set(sent).count == sent.count, "a transfer was made twice")
    try require(acknowledged.isSubset(of: sent), "lost: \(acknowledged.subtracting(sent))")
    try require(refused.isDisjoint(with: sent), "refused but made: \(refused.intersection(sent))")
    try require(isPipelined || seen.isSubset(of: sent), "a method saw what did not commit")
    try require(received == sent, "\(sent.count) sent and \(received.count) received")
    try require(states.flatMap(\.confirmed).sorted() == sent, "a transfer was not confirmed once")
    for (payer, payee) in states.flatMap({ payer in states.map { (payer, $0) } }) {
      let common = Set(payer.sent).intersection(payee.received)
      try require(
        payer.sent.filter(common.contains) == payee.received.filter(common.contains),
        "messages ran out of order")
    }
    try require(fired == sent, "\(sent.count) timers set and \(fired.count) fired")
    try require(states.map(\.balance).reduce(0, +) == 20 * keys.count, "the total has changed")
    try require(!acknowledged.isEmpty, "no transfer has succeeded")
  }

  /// Each failing message is still there or set aside, and takes effect once after a repair.
  func auditMachines() async throws {
    func read(_ key: String) async throws -> Machine.State {
      try await patiently { try await $0.actor(Machine.self, key).read() }
    }
    func setAside() async throws -> [SetAsideMessage] {
      try await patiently { try await $0.setAsideMessages() }
    }
    var started: [String] = []
    for key in machines where try await read(key).starts > 0 { started.append(key) }
    for key in started { try await expect("a timer") { try await read(key).alarms == 1 } }
    guard options.messageAttemptsMax != nil else {
      return try await require(setAside().isEmpty, "a message was set aside without a limit")
    }
    try await expect("setting aside") { try await setAside().map(\.actor.key).sorted() == started }
    for message in try await setAside() {
      try await patiently { try await $0.actor(Machine.self, message.actor.key).repair() }
      _ = try await patiently { try await $0.retryMessage(message.id) }
      try await expect("a retry") { try await read(message.actor.key).jobs == 1 }
    }
    try await require(setAside().isEmpty, "a message was retried and is still set aside")
  }

  /// While the calls of one actor time out, and no leader changes, other methods run once.
  func overloadOneActor() async throws {
    let (id, cluster, terms) = (UUID(), simulation.cluster, simulation.terms)
    banks.withLock { $0[id] = self }
    let (timeout, start) = (options.callTimeout, simulation.now)
    await withDiscardingTaskGroup { group in
      var count = 0
      while simulation.now < start + timeout * 2 {
        count += 1
        for (key, duration) in [("slow", timeout * 0.8), ("\(count)", timeout / 5)] {
          group.addTask { try? await cluster.actor(Sleeper.self, key).sleep(for: duration, in: id) }
        }
        await simulation.sleep(for: timeout / 12)
      }
    }
    banks.withLock { $0[id] = nil }
    // The last slow run must end within the simulation.
    await simulation.sleep(for: timeout)
    let repeated = runs.filter { $0.key != "slow" && $0.value > 1 }
    try require(repeated.isEmpty || simulation.terms != terms, "methods ran again: \(repeated)")
  }
}

func simulateBank(seed: UInt64) throws {
  var options = ActorOptions()
  options.shards = 3
  options.idleTimeout = seed % 2 == 0 ? .milliseconds(200) : .seconds(60)
  options.callTimeout = seed % 3 == 2 ? .milliseconds(seed % 9 == 2 ? 200 : 1000) : .seconds(60)
  options.mailboxMax = [10_000, 1, 2, 4, 10_000][Int(seed % 5)]
  options.messageAttemptsMax = seed % 7 < 4 ? Int(seed % 7) + 1 : nil
  if seed % 13 < 4 {
    // Without a drain, commits race with the forks of their shards.
    options.drainTimeout = .zero
    options.shards = 8
  }
  let isPipelined = seed % 4 < 2
  try Ledger.$pipelinesCalls.withValue(isPipelined) {
    try ActorSimulation.run(
      [Ledger.self, Machine.self, Sleeper.self], seed: seed, options: options
    ) {
      [options] in
      try await Bank($0, options, isPipelined: isPipelined).run()
    }
  }
}
