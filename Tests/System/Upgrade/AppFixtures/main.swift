// Writes the data folders that FixtureTests and ActorFixtureTests open; see
// ../write_app_fixtures.sh.
import CycladesActors
import Glibc

struct Shop: ReplicatedState, Codable {
  enum Command: Codable { case sell(String) }
  struct SoldOut: Error, Codable {}

  var seats = 30
  var buyers: [String: Int] = [:]

  mutating func apply(_ command: Command, _ context: ApplyContext) throws(SoldOut) -> Int {
    guard case .sell(let name) = command, seats > 0 else { throw SoldOut() }
    seats -= 1
    buyers[name, default: 0] += 1
    return seats
  }
}

func configuration(_ cluster: String, _ node: NodeID, port: Int) -> ReplicatedConfiguration {
  ReplicatedConfiguration(
    cluster: cluster, node: node,
    peers: [1: "127.0.0.1:\(port + 1)", 2: "127.0.0.1:\(port + 2)", 3: "127.0.0.1:\(port + 3)"],
    directory: "\(CommandLine.arguments[1])/\(cluster)/\(node)")
}

var replicas: [Replicated<Shop>] = []
var nodes: [Sharded<Shop>] = []
for node: NodeID in [1, 2, 3] {
  replicas.append(try await .start(Shop(), configuration("replicated", node, port: 17410)))
  nodes.append(try await .start(Shop(), shards: 4, configuration("sharded", node, port: 17420)))
}
for number in 0..<20 {
  try await replicas[number % 3].propose(.sell("buyer \(number % 7)"))
  // One node restores a snapshot, and the others replay their whole logs.
  if number == 9 { try await replicas[0].takeSnapshot() }
  try await nodes[number % 3].propose(.sell("buyer \(number % 7)"), shard: number % 4)
}

/// Long enough for a sharded cluster to get its ID, and for work in the background to commit.
func settle() async throws { try await Task.sleep(for: .seconds(6)) }

/// Leaves timers, events, idempotency keys and a handler that is two events behind. Node 1 has them
/// in snapshots, and the others in their logs.
func writeOrders() async throws -> [AnyObject] {
  typealias Booked = FixtureOrders.Order.Booked
  struct Postponed: Error {}
  @Sendable func mail(_ event: Booked, _: String) throws {
    if event.number > 2 { throw Postponed() }
  }
  var replicas: [Replicated<FixtureOrders>] = []
  var nodes: [Sharded<FixtureOrders>] = []
  for id: NodeID in [1, 2, 3] {
    let replica = try await Replicated.start(
      FixtureOrders(), configuration("replicated-orders", id, port: 17430))
    let node = try await Sharded.start(
      FixtureOrders(), shards: 2, configuration("sharded-orders", id, port: 17440))
    replicas.append(replica)
    nodes.append(node)
  }
  try await settle()
  for replica in replicas { Task { try await replica.handle(Booked.self, name: "mailer", mail) } }
  for node in nodes { Task { try await node.handle(Booked.self, name: "mailer", mail) } }
  let century = Duration.seconds(100 * 365 * 86400)
  for number in 1...4 {
    try await replicas[0].propose(.place(number), idempotencyKey: "\(number)", lifetime: century)
    try await nodes[0].propose(
      .place(number), key: "shop", idempotencyKey: "\(number)", lifetime: century)
    if number == 2 { try await settle() }
  }
  try await replicas[0].propose(.pay(2))
  try await nodes[0].propose(.pay(2), key: "shop")
  try await settle()
  try await replicas[0].takeSnapshot()
  try await nodes[0].takeSnapshots()
  return replicas + nodes
}

func writeLedger() async throws {
  var alone = configuration("ledger", 1, port: 17450)
  alone.peers = alone.peers.filter { $0.key == 1 }
  let ledger = try await Replicated.start(FixtureLedger(), alone)
  for size in 1...3 {
    try await ledger.propose(size)
    if size == 2 { try await ledger.takeSnapshot() }
  }
  await ledger.stop()
}

func writeActors(_ name: String, port: Int, stops: Bool) async throws -> [AnyObject] {
  var nodes: [ActorCluster] = []
  for id: NodeID in [1, 2, 3] {
    nodes.append(
      try await .start(
        configuration(name, id, port: port), actors: [FixtureDiary.self, FixtureCart.self],
        options: FixtureDiary.options))
  }
  try await settle()
  let (cluster, keys) = (nodes[0], FixtureDiary.keys)
  for key in keys + ["deleted"] {
    let diary = cluster.actor(FixtureDiary.self, key)
    try await diary.write(key)
    for line in ["cancelled", "timer"] { try await diary.write(line, inSeconds: 3600) }
    try await diary.write("not due", inSeconds: 100 * 365 * 86400)
    try await diary.cancel("cancelled")
  }
  try await cluster.delete(FixtureDiary.self, "deleted")
  for cents in 1...3 { _ = try await cluster.actor(FixtureCart.self, "cart").add(cents) }

  var keyByNode: [NodeID: String] = [:]
  for key in keys { keyByNode[try await cluster.leader(of: key)] = key }
  precondition(keyByNode[2] != nil && keyByNode[3] != nil, "nodes 2 and 3 must have actors")
  let sender = cluster.actor(FixtureDiary.self, keyByNode[2]!)
  try await sender.tell(keys, "relayed")
  for line in ["waiting 1", "waiting 2"] { try await sender.tell(["blocked"], line) }
  try await cluster.actor(FixtureDiary.self, "blocked").write("waiting timer", inSeconds: 1)
  try await settle()

  // These messages miss the shards of node 3, so the next start relays them again to all.
  if stops { try await nodes[2].takeSnapshots() }
  await nodes.removeLast().stop()
  for line in ["pending 1", "pending 2"] { try await sender.tell(keys, line) }
  try await settle()
  for node in nodes where stops {
    try await node.takeSnapshots()
    await node.stop()
  }
  return nodes
}

/// Node 1 has the first half of the posts in a snapshot. The backup has all.
func writeRooms() async throws -> [AnyObject] {
  var nodes: [ActorCluster] = []
  for id: NodeID in [1, 2, 3] {
    nodes.append(
      try await .start(
        configuration("rooms", id, port: 17480), actors: [FixtureRoom.self],
        options: FixtureRoom.options))
  }
  try await settle()
  let lobby = nodes[0].actor(FixtureRoom.self, "lobby")
  try await lobby.whisper("refused", to: "attic")
  try await settle()
  for number in 1...12 {
    _ = try await nodes[0].withIdempotencyKey("\(number)", lifetime: .seconds(100 * 365 * 86400)) {
      try await lobby.post("line \(number)", by: "author \(number % 2)")
    }
    if number == 6 { try await nodes[0].takeSnapshots() }
  }
  try await nodes[0].backUp(to: "\(CommandLine.arguments[1])/rooms/backup")
  return nodes
}

/// Node 1 has the first states in a snapshot. The archive has them in its full copy, and the final
/// ones as changes. The backup has the final ones.
func writeMembers() async throws -> [AnyObject] {
  var nodes: [ActorCluster] = []
  for id: NodeID in [1, 2, 3] {
    nodes.append(
      try await .start(
        configuration("members", id, port: 17490), actors: [FixtureMember.self],
        options: FixtureMember.options))
  }
  try await settle()
  let (cluster, folder) = (nodes[0], "\(CommandLine.arguments[1])/members")
  func store(isFinal: Bool) async throws {
    // At once, because each write of the log has parity, which does not compress.
    try await withThrowingDiscardingTaskGroup { calls in
      for number in 0..<FixtureMember.count {
        calls.addTask {
          guard let state = FixtureMember.state(of: number, isFinal: isFinal) else {
            return try await cluster.delete(FixtureMember.self, "\(number)")
          }
          try await cluster.actor(FixtureMember.self, "\(number)").write(state)
        }
      }
    }
    try await settle()
  }
  try await store(isFinal: false)
  try await cluster.takeSnapshots()
  let archiver = Task { try await cluster.archive(to: "\(folder)/archive") }
  try await settle()
  try await store(isFinal: true)
  archiver.cancel()
  try await archiver.value
  try await cluster.backUp(to: "\(folder)/backup")
  return nodes
}

try await writeLedger()
var running = try await writeOrders()
try await replicas[0].backUp(to: "\(CommandLine.arguments[1])/replicated/backup")
try await nodes[0].backUp(to: "\(CommandLine.arguments[1])/sharded/backup")
running += try await writeRooms()
running += try await writeMembers()
running += try await writeActors("stopped-actors", port: 17460, stops: true)
running += try await writeActors("killed-actors", port: 17470, stops: false)
// The nodes that still run end as if they were killed.
_exit(0)
