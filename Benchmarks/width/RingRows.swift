import CycladesRing

func measureRing(_ options: Options) async throws {
  let keys = (0..<10_000).map { "session:\(1_000_000_000_000_000 + $0)" }
  for count in [10, 1000] {
    var builder = try RingBuilder()
    for node in 0..<count { try builder.add(Member(id: "node-\(node)", zone: "zone-\(node % 3)")) }
    let ring = try builder.build()
    let owners = Dictionary(uniqueKeysWithValues: keys.map { ($0, ring.owner(of: $0)) })
    func each(_ name: String, _ isFound: @escaping @Sendable (String) -> Bool) -> Operation {
      Operation(name, items: keys.count) { _ in try expect(keys.allSatisfy(isFound)) }
    }
    try await Table(area: "ring", interface: "library", options: options).compare(
      callers: 1, each("a lookup in a Dictionary") { owners[$0]?.id.isEmpty == false },
      [
        each("an owner among \(count) nodes") { !ring.owner(of: $0).id.isEmpty },
        each("three replicas among \(count) nodes") {
          ring.preferenceList(of: $0, count: 3).count == 3
        },
      ])
  }
}
