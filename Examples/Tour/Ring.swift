import CycladesRing

/// Places keys on three nodes and adds a fourth, which must take its share and move nothing else.
func placeKeys() throws {
  var builder = try RingBuilder()
  for name in ["naxos", "paros", "milos"] { try builder.add(Member(id: name)) }
  let three = try builder.build()
  try builder.add(Member(id: "syros"))
  let four = try builder.build()

  let keys = (1...10_000).map { "user:\($0)" }
  for (title, ring) in [("Three nodes", three), ("With a fourth", four)] {
    let shares = Dictionary(grouping: keys) { ring.owner(of: $0).id }
    show("\(title): " + shares.map { "\($0) \($1.count)" }.sorted().joined(separator: ", "))
  }
  let moved = keys.filter { three.owner(of: $0).id != four.owner(of: $0).id }
  try check(
    (2000...3000).contains(moved.count) && moved.allSatisfy { four.owner(of: $0).id == "syros" },
    "\(moved.count) of \(keys.count) keys moved: about a quarter, and only to the new node")
}
