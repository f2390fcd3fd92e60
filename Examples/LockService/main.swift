import CycladesPaxos
import CycladesReplication
import CycladesTransport
import FoundationEssentials
import Logging

/// A client of the lock service. It works through any replica.
struct Locks {
  let replica: Replica

  func acquire(_ lock: String, _ owner: String, _ milliseconds: UInt64) async throws -> Holder? {
    try await decide(.acquire(lock: lock, owner: owner, milliseconds: milliseconds))
  }

  func release(_ lock: String, _ owner: String) async throws {
    _ = try await decide(.release(lock: lock, owner: owner))
  }

  func holder(_ lock: String) async throws -> Holder? {
    let query = try JSONEncoder().encode(LockRequest.holder(lock: lock))
    return try await decode(replica.read(Array(query)))
  }

  private func decide(_ request: LockRequest) async throws -> Holder? {
    try await decode(replica.propose(Array(JSONEncoder().encode(request))))
  }

  private func decode(_ reply: [UInt8]) throws -> Holder? {
    try JSONDecoder().decode(Holder?.self, from: Data(reply))
  }
}

// Without arguments, all three replicas run in this process. `LockService 2` runs only replica 2,
// as one of three machines would.
let own = CommandLine.arguments.dropFirst().first.flatMap { UInt32($0) }
let folder = FileManager.default.temporaryDirectory.appending(path: "locks-\(UUID())")
let peers: [NodeID: SocketAddress] = [
  NodeID(1): .loopback(port: 17311), NodeID(2): .loopback(port: 17312),
  NodeID(3): .loopback(port: 17313),
]
var logger = Logger(label: "locks")
logger.logLevel = .warning
var replicas: [Replica] = []
for node in peers.keys.sorted() where own == nil || node.rawValue == own {
  let configuration = ReplicaConfiguration(
    cluster: "locks", node: node, peers: peers, directory: "\(folder.path)/\(node)")
  replicas.append(try await Replica.start(configuration, logger: logger) { LockTable() })
}

// With three processes, the first one takes locks and the others serve until they are killed.
while let own, own != 1 { try await Task.sleep(for: .seconds(1)) }

let (first, second) = (Locks(replica: replicas.first!), Locks(replica: replicas.last!))
let alice = try await first.acquire("printer", "alice", 300)
print("alice tries to lock: held by \(alice?.owner ?? "nobody"), token \(alice?.token ?? 0)")
let refused = try await second.acquire("printer", "bob", 300)
print("bob tries to lock: held by \(refused?.owner ?? "nobody")")
while try await second.holder("printer") != nil { try await Task.sleep(for: .milliseconds(50)) }
print("alice stalls, and her lease expires")
let bob = try await second.acquire("printer", "bob", 60_000)
print("bob tries to lock: held by \(bob?.owner ?? "nobody"), token \(bob?.token ?? 0)")
precondition(bob?.owner == "bob" && bob!.token > alice!.token, "fencing tokens must increase")
try await first.release("printer", "alice")
print("alice unlocks too late: still held by \(try await first.holder("printer")!.owner)")

for replica in replicas { await replica.stop() }
try FileManager.default.removeItem(at: folder)
