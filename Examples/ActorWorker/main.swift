// The processes of the scripts in Tests/System/Actors.
//
//   ActorWorker node ID FOLDER PORTS       moves money until its input has `rest`, `audit` or `leave`
//   ActorWorker node - - -                 the same, configured by the environment
//   ActorWorker faulty ID FOLDER PORTS     crashes as its input says; see Faulty.swift
//   ActorWorker backlog - - -              fills mailboxes as its input says; see Backlog.swift
//   ActorWorker documents - - -            stores, checks and deletes states; see Documents.swift
//   ActorWorker chores ID FOLDER PORTS     keeps a queue; see Chores.swift
//   ActorWorker backups ID FOLDER PORTS    takes and restores backups; see Backups.swift
//   ActorWorker orders ID FOLDER PORTS     charges orders; see Orders.swift
//   ActorWorker customers - - PORTS        places orders as a client
//   ActorWorker source ID FOLDER PORTS     emits as many events as each line of its input says
//   ActorWorker subscriber AFTER - PORTS   prints the events after a position
import CycladesActorJobs
import CycladesActors
import Foundation
import Logging

/// Remembers every transfer and timer. Its version counts the runs that have changed it.
distributed actor Account: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["read()"]
  struct State: Codable {
    var balance = 100
    var version = 0
    var sent = DurableArray<String>()
    var received = DurableArray<String>()
    var fired: [String] = []
  }
  static let pipelinesCalls = true
  var state = State()

  distributed func read() -> State { state }

  /// The new version, or `nil` if the account lacks the money.
  distributed func transfer(_ id: String, amount: Int, to payee: String) async throws -> Int? {
    guard amount <= state.balance else { return nil }
    state.balance -= amount
    state.sent.append(id)
    state.version += 1
    try await send(to: Account.self, payee) { try await $0.deposit(id, amount: amount) }
    try await schedule(id, after: .milliseconds(.random(in: 0..<2000))) { try await $0.fire(id) }
    return state.version
  }

  distributed func deposit(_ id: String, amount: Int) {
    state.balance += amount
    state.received.append(id)
    state.version += 1
  }

  distributed func fire(_ id: String) {
    state.fired.append(id)
    state.version += 1
  }
}

struct Numbered: Codable { var number: Int }

struct Source: ReplicatedState, Codable {
  var count = 0

  mutating func apply(_ more: Int, _ context: ApplyContext) {
    for number in count..<count + more { context.emit(Numbered(number: number)) }
    count += more
  }
}

let accountCount = 10_000

/// One write, so that a kill leaves no half line.
func report(_ line: String) { FileHandle.standardOutput.write(Data((line + "\n").utf8)) }

func nextLine() async -> String? {
  await withCheckedContinuation { caller in
    Thread.detachNewThread { caller.resume(returning: readLine()) }
  }
}

/// Reports each call with its times on the monotonic clock, which all processes share.
func moveMoney(_ cluster: ActorCluster) async {
  while (try? await Task.sleep(for: .milliseconds(20))) != nil {
    // Half of the calls go to a few accounts, whose histories are then long.
    let key = "\(Int.random(in: 0..<(Bool.random() ? 20 : accountCount)))"
    let (account, id) = (cluster.actor(Account.self, key), UUID().uuidString)
    let (isRead, start) = (Bool.random(), DispatchTime.now().uptimeNanoseconds)
    do {
      let payee = "\(Int.random(in: 0..<(Bool.random() ? 20 : accountCount)))"
      let version =
        isRead
        ? try await account.read().version
        : try await account.transfer(id, amount: .random(in: 1...5), to: payee)
      guard let version else {
        report("refused \(id)")
        continue
      }
      let end = DispatchTime.now().uptimeNanoseconds
      report("\(isRead ? "read" : "write") \(id) \(key) \(version) \(start) \(end)")
    } catch {
      if (error as? ActorError)?.outcome == .notDone { report("refused \(id)") }
    }
  }
}

func audit(_ cluster: ActorCluster, callerCount: Int = accountCount) async throws {
  let states = try await withThrowingTaskGroup(of: Account.State.self) { group in
    var states: [Account.State] = []
    for key in 0..<accountCount {
      if key >= callerCount, let state = try await group.next() { states.append(state) }
      group.addTask { try await cluster.actor(Account.self, "\(key)").read() }
    }
    return try await group.reduce(into: states) { $0.append($1) }
  }
  report("audit " + String(decoding: try JSONEncoder().encode(states), as: UTF8.self))
}

if try MapReduceWorker.runIfAsked(jobs: Totals.jobs, logger: Logger(label: "worker")) { exit(0) }

let words = CommandLine.arguments
guard words.count == 5 else { fatalError("see the head of main.swift for the arguments") }
let addresses = words[4].split(separator: ",").map {
  $0.contains(":") ? String($0) : "127.0.0.1:\($0)"
}

if words[1] == "subscriber" {
  let client = try await ReplicatedClient<Source>.connect(
    .init(cluster: "source", addresses: addresses))
  for try await event in client.events(Numbered.self, after: EventPosition(words[2])) {
    report("event \(event.position) \(event.value.number)")
  }
}

if words[1] == "customers" {
  try await placeOrders(at: addresses)
  exit(0)
}

if words[1] == "backups" {
  do { try await serveBackups(node: Int(words[2])!, folder: words[3], addresses: addresses) } catch
  {
    report("answer \(error)")
  }
  exit(0)
}

var configuration: ReplicatedConfiguration
if let id = UInt32(words[2]) {
  let peers = Set([1, 2, 3, id]).map { (NodeID($0), addresses[Int($0) - 1]) }
  configuration = ReplicatedConfiguration(
    cluster: words[1], node: NodeID(id), peers: .init(uniqueKeysWithValues: peers),
    directory: words[3])
  configuration.isJoining = id > 3
} else {
  configuration = try ReplicatedConfiguration(environment: ProcessInfo.processInfo.environment)
}
if let count = ProcessInfo.processInfo.environment["REACTORS"].flatMap({ Int($0) }) {
  configuration.reactors = count
}

if words[1] == "source" {
  let source = try await Replicated.start(Source(), configuration)
  while let count = await nextLine().flatMap({ Int($0) }) {
    try await source.propose(count)
    try await source.takeSnapshot()
    report("emitted")
  }
  exit(0)
}

if words[1] == "orders" {
  try await serveOrders(configuration)
  exit(0)
}

if words[1] == "documents" {
  try await serveDocuments(configuration)
  exit(0)
}

if words[1] == "chores" {
  try await serveChores(configuration)
  exit(0)
}

if words[1] == "backlog" {
  try await serveBacklog(configuration)
  exit(0)
}

var options = ActorOptions()
options.shards = 8
// So small that the accounts reach the runs.
options.memoryBytesMax = 512 << 10

if words[1] == "faulty" {
  let cluster = try await ActorCluster.start(configuration, actors: [Faulty.self], options: options)
  while let line = await nextLine() {
    report("answer " + (await answer(line.split(separator: " ").map(String.init), in: cluster)))
  }
  exit(0)
}

let cluster = try await ActorCluster.start(configuration, actors: [Account.self], options: options)
report("started")
let clientCount = ProcessInfo.processInfo.environment["CLIENTS"].flatMap { Int($0) } ?? 4
let clients = (0..<clientCount).map { _ in Task { await moveMoney(cluster) } }
while let line = await nextLine() {
  if line == "groups" {
    report("groups \(Set(try await cluster.status().shards.map(\.group)).count)")
    continue
  }
  if line == "settle" {
    // An update without values waits for all moves.
    let nodes = try? await cluster.nodes()
    let moves: Void? = try? await cluster.update(cluster.node)
    report("nodes \(moves == nil ? 0 : nodes?.count ?? 0)")
    continue
  }
  for client in clients { client.cancel() }
  if line == "audit" { try await audit(cluster) }
  if line == "leave" {
    try await cluster.leave()
    break
  }
}
