// A worker that writes to a resource under each kind of fencing token. Tests/System/Fencing/fencing.py
// kills and pauses three of them, and plays the resource, which reads their standard output.

import CycladesClient
import CycladesReplicated
import Glibc

/// Leadership needs no state of its own.
struct Nothing: ReplicatedState, Codable {
  enum Command: Codable { case nothing }
  mutating func apply(_ command: Command, _ context: ApplyContext) {}
}

/// One period of holding a lock or of leading. The resource tells holders apart by `id`.
struct Term {
  let kind: String
  let id = String(UInt64.random(in: 0 ... .max), radix: 36)

  func report(_ event: String) {
    print("\(CommandLine.arguments[1]) \(kind) \(id) \(event)")
    fflush(nil)
  }

  func work(token: UInt64, writes: Int = .max) async throws {
    report("begin \(token)")
    defer { report("end") }
    for _ in 0..<writes {
      try Task.checkCancellation()
      // Preparing a write ignores cancellation, so a pause here makes that write stale.
      try await Task { try await Task.sleep(for: .milliseconds(50)) }.value
      report("write \(token)")
    }
  }
}

let arguments = CommandLine.arguments
guard arguments.count == 6, let node = UInt32(arguments[1]), let milliseconds = Int(arguments[5])
else { fatalError("usage: FencingWorker NODE FOLDER PEER,PEER,PEER STORE,STORE,STORE LEASE_MS") }
let lease = Duration.milliseconds(milliseconds)
let peers = zip(1..., arguments[3].split(separator: ",")).map { (NodeID($0), String($1)) }

let replica = try await Replicated.start(
  Nothing(),
  ReplicatedConfiguration(
    cluster: "fencing", node: NodeID(node), peers: Dictionary(uniqueKeysWithValues: peers),
    directory: arguments[2]))
var configuration = StoreClientConfiguration()
configuration.timeout = .seconds(60)
let client = try await StoreClient.connect(
  to: arguments[4].split(separator: ",").map(String.init), configuration: configuration)

try await withThrowingDiscardingTaskGroup { [replica, client, lease, node] group in
  group.addTask {
    try await replica.whileLeading { try await Term(kind: "replica").work(token: $0.value) }
  }
  group.addTask {
    try await client.whileLeading("scheduler", as: "\(node)", lease: lease) {
      try await Term(kind: "election").work(token: $0)
    }
  }
  group.addTask {
    while true {
      let term = Term(kind: "lock")
      term.report("ask")
      do {
        try await client.withLock("printer", lease: lease) {
          try await term.work(token: $0, writes: 5)
        }
        term.report("held")
      } catch let error as StoreClientError where error.code == .leaseLost {
        term.report("lost")
      }
    }
  }
}
