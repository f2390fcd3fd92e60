import CycladesReplicated
import FoundationEssentials

// This example runs four nodes in one process. In production, each has its own machine.
let folder = FileManager.default.temporaryDirectory.appending(path: "stock-\(UUID())")
let founders: [NodeID: String] = [1: "localhost:17321", 2: "localhost:17322", 3: "localhost:17323"]

func configure(_ node: NodeID) -> ReplicatedConfiguration {
  var configuration = ReplicatedConfiguration(
    cluster: "stock", node: node, peers: founders, directory: "\(folder.path)/\(node)")
  configuration.logger.logLevel = .error
  return configuration
}

var nodes: [Sharded<Stock>] = []
for node in founders.keys.sorted() {
  nodes.append(try await Sharded.start(Stock(), shards: 16, configure(node)))
}

let stock = nodes[0]
for product in ["tea", "rice", "salt", "oil"] {
  try await stock.propose(.receive(product, count: 10), key: product)
}
try await stock.propose(.sell("tea"), key: "tea")
print("tea:", try await stock.read(key: "tea") { $0.counts["tea", default: 0] })

var joining = configure(4)
joining.peers[4] = "localhost:17324"
joining.isJoining = true
let fourth = try await Sharded.start(Stock(), shards: 16, joining)
try await stock.add(4, at: "localhost:17324")
let held = try await stock.status().count { $0.members.contains(4) }
print("node 4 holds \(held) of \(stock.shards.count) shards")

print("tea at node 4:", try await fourth.query("tea", key: "tea"))

var total = 0
for shard in stock.shards {
  total += try await stock.read(shard: shard) { $0.counts.values.reduce(0, +) }
}
print("items in all shards:", total)

for node in nodes + [fourth] { await node.stop() }
try FileManager.default.removeItem(at: folder)
