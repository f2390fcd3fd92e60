// How late the timers of an idle cluster fire, how soon a small index answers after a large restore, and what
// the first page of an index costs after many changes.
//
//   actor-upkeep FOLDER FIRST-OF-THREE-PORTS ACTORS
import CycladesActors
import Foundation
import Logging

distributed actor Alarm: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["lateness()"]
  var state: Double?

  distributed func lateness() -> Double? { state }
  distributed func ring(due: Date) { state = actorSystem.now.timeIntervalSince(due) }

  distributed func set(milliseconds: Int) async throws {
    let due = actorSystem.now + Double(milliseconds) / 1000
    try await schedule("ring", after: .milliseconds(milliseconds)) { try await $0.ring(due: due) }
  }
}

distributed actor Customer: DurableActor {
  typealias ActorSystem = ActorCluster
  static let email = ActorIndex<Customer, String>("email", unique: true) { $0 }
  static let indexes = [email]
  var state: String?

  distributed func setEmail(_ email: String) { state = email }
}

distributed actor Invoice: DurableActor {
  typealias ActorSystem = ActorCluster
  static let number = ActorIndex<Invoice, Int>("number") { $0 }
  static let indexes = [number]
  var state = 0

  distributed func issue(_ number: Int) { state = number }
}

distributed actor Job: DurableActor {
  typealias ActorSystem = ActorCluster
  static let due = ActorIndex<Job, Int>("due") { $0 }
  static let indexes = [due]
  var state: Int?

  distributed func putOff(until due: Int) { state = due }
}

struct Bench {
  let folder: String
  let port: Int

  /// Three nodes in this process. It returns when all are ready.
  func start(_ name: String, restoringFrom backup: String?) async throws -> [ActorCluster] {
    let peers = (0..<3).map { (NodeID(UInt32($0 + 1)), "127.0.0.1:\(port + $0)") }
    let nodes = try await withThrowingTaskGroup { group in
      for (node, _) in peers {
        group.addTask {
          var configuration = ReplicatedConfiguration(
            cluster: name, node: node, peers: .init(uniqueKeysWithValues: peers),
            directory: "\(folder)/\(name)-\(node)")
          configuration.logger.logLevel = .error
          return try await ActorCluster.start(
            configuration, actors: [Alarm.self, Customer.self, Invoice.self, Job.self],
            restoringFrom: backup)
        }
      }
      return try await group.reduce(into: [ActorCluster]()) { $0.append($1) }
    }
    while !nodes.allSatisfy(\.isReady) { try await Task.sleep(for: .milliseconds(5)) }
    return nodes
  }

  /// One timer at a time, and no call until it has fired.
  func timers(_ cluster: ActorCluster) async throws {
    for (delay, count) in [(10, 41), (300, 21), (2500, 7)] {
      var late: [Double] = []
      for number in 0..<count {
        let alarm = cluster.actor(Alarm.self, "\(delay) \(number)")
        try await alarm.set(milliseconds: delay)
        try await Task.sleep(for: .milliseconds(delay + 200))
        var seen = try await alarm.lateness()
        while seen == nil { seen = try await alarm.lateness() }
        late.append(1000 * seen!)
      }
      late.sort()
      let figures = String(format: "median %.1f ms late, at most %.1f", late[count / 2], late.last!)
      print("A timer of \(delay) ms on an idle cluster: \(figures)")
    }
  }

  func fill(_ cluster: ActorCluster, invoices: Int) async throws {
    for number in 0..<100 {
      try await cluster.actor(Customer.self, "\(number)").setEmail("\(number)@example.com")
    }
    try await withThrowingDiscardingTaskGroup { group in
      for caller in 0..<2000 {
        group.addTask {
          for number in stride(from: caller, to: invoices, by: 2000) {
            try await cluster.actor(Invoice.self, "\(number)").issue(number)
          }
        }
      }
    }
  }

  /// Puts off the first of 1,000 jobs again and again. Returns the CPU microseconds of all nodes for the next page.
  func firstPage(_ cluster: ActorCluster, after changes: Range<Int>) async throws -> Int {
    for round in stride(from: changes.lowerBound, to: changes.upperBound, by: 1000) {
      try await withThrowingDiscardingTaskGroup { group in
        for due in round..<round + 1000 {
          group.addTask { try await cluster.actor(Job.self, "\(due % 1000)").putOff(until: due) }
        }
      }
    }
    try await Task.sleep(for: .seconds(5))
    var costs: [Int] = []
    for _ in 0..<11 {
      let began = clock()
      for _ in 0..<100 { _ = try await cluster.keys(orderedBy: Job.due).page(limit: 1) }
      costs.append((clock() - began) / 100)
    }
    return costs.sorted()[costs.count / 2]
  }

  func run(invoices: Int) async throws {
    let (nodes, backup) = (try await start("first", restoringFrom: nil), folder + "/backup")
    try await Task.sleep(for: .seconds(2))
    try await timers(nodes[0])
    try await fill(nodes[0], invoices: invoices)
    let fresh = try await firstPage(nodes[0], after: 0..<1000)
    let worn = try await firstPage(nodes[0], after: 1000..<max(1000, invoices))
    print("The first page of an index: \(fresh) µs of CPU, and \(worn) after \(invoices) changes")
    try await nodes[0].backUp(to: backup)
    for node in nodes { await node.stop() }
    let restored = try await start("restored", restoringFrom: backup)
    let began = ContinuousClock.now
    let query = restored[0].keys(where: Customer.email, is: "7@example.com")
    while (try? await query.page(limit: 1).entries.first?.key) != "7" {}
    let waited = Int((ContinuousClock.now - began) / .milliseconds(1))
    print("A lookup among 100 actors, after a restore of \(invoices): \(waited) ms after readiness")
    for node in restored { await node.stop() }
  }
}

let arguments = CommandLine.arguments
guard arguments.count == 4, let port = Int(arguments[2]), let count = Int(arguments[3]) else {
  print("error: run `make bench ARGS=upkeep`")
  exit(64)
}
try await Bench(folder: arguments[1], port: port).run(invoices: count)
