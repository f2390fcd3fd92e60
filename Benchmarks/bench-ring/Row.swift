import CRivals
import CycladesRing
import Measure

/// What to look up: parts of random positions, and as many 24-byte keys as a part has, one behind the
/// other as a few large reads bring them in.
struct Keys {
  static let parts = 16
  static let partCount = 1 << 16
  let positions: [UInt64]
  let bytes: [UInt8]
  let ends: [UInt32]
  /// The same keys, as ring-libmemcached has them too.
  let strings: [String]

  init() {
    var random = SystemRandomNumberGenerator()
    positions = (0..<Self.parts * Self.partCount).map { _ in random.next() }
    strings = (0..<UInt64(Self.partCount)).map { number in
      "session:" + String((number &* 0x9e37_79b9_7f4a_7c15) | 1 << 63, radix: 16)
    }
    bytes = strings.flatMap(\.utf8)
    ends = (1...Self.partCount).map { UInt32(24 * $0) }
  }

  /// The positions of one part.
  func part(_ number: Int) -> Range<Int> {
    number * Self.partCount..<(number + 1) * Self.partCount
  }
}

/// One ring and all that is measured on it.
struct Row {
  let nodes: Int
  let ring: Ring
  let lookups: [Trial]
  let changes: [Trial]
  /// Bytes per node by name of the placement.
  let memory: [(name: String, bytes: Int)]
  private(set) var swaps: Swaps

  init(nodes: Int, keys: Keys) throws {
    self.nodes = nodes
    let members = (0..<nodes).map { Member(id: "node-\($0)") }
    var builder = try RingBuilder()
    for member in members { try builder.add(member) }
    let ring = try builder.build()
    self.ring = ring
    var larger = RingBuilder(ring)
    try larger.add(Member(id: "newcomer"))

    let jump = try JumpHash(members)
    let maglev = try MaglevTable(members, size: Self.maglevSize(nodes))
    lookups =
      Self.lookups(ring, keys) + Self.rivals(ring, keys) + [
        Self.single("jump", jump, keys), Self.single("maglev", maglev, keys),
      ]
    changes = [
      Trial("build") { [builder] _ in keep(UInt64(try builder.build().byteCount)) },
      Trial("add one") { [larger] _ in keep(UInt64(try larger.build().byteCount)) },
      Trial("decode") { _ in keep(UInt64(try Ring(bytes: ring.bytes).byteCount)) },
    ]
    memory = [
      ("ring", ring.byteCount / nodes),
      ("ketama (160 points, as structs)", 160 * MemoryLayout<rival_point>.stride),
      ("KetamaRing", try KetamaRing(members).byteCount / nodes),
      ("maglev", maglev.byteCount / nodes), ("jump", jump.byteCount / nodes),
    ]
    swaps = try Swaps(ring, keys: keys)
  }

  /// One round more of everything.
  mutating func measure() throws {
    for trial in lookups + changes { try trial.measure() }
    try swaps.measure()
  }

  /// Nanoseconds per lookup, by name of the column.
  subscript(name: String) -> Double { lookups.first { $0.name == name }!.nanoseconds }

  /// The sizes of Maglev's paper, and one with a hundred entries per node beyond them.
  private static func maglevSize(_ nodes: Int) -> Int {
    nodes <= 100 ? 65_537 : nodes <= 1000 ? 655_373 : 1_000_003
  }

  /// A trial that looks up all positions in parts.
  private static func trial(
    _ name: String, _ keys: Keys, _ lookUp: @escaping (Range<Int>) -> UInt64
  ) -> Trial {
    Trial(name, parts: Keys.parts, operations: Keys.partCount) { keep(lookUp(keys.part($0))) }
  }

  private static func single(_ name: String, _ placement: some Placement, _ keys: Keys) -> Trial {
    trial(name, keys) { part in
      var sum = 0
      for index in part { sum &+= placement.ownerIndex(ofPosition: keys.positions[index]) }
      return UInt64(sum)
    }
  }

  private static func lookups(_ ring: Ring, _ keys: Keys) -> [Trial] {
    var owners = [UInt16](repeating: 0, count: Keys.partCount)
    return [
      single("single", ring, keys),
      trial("batch", keys) { part in
        var span = owners.mutableSpan
        ring.owners(ofPositions: keys.positions.span.extracting(part), into: &span)
        return UInt64(owners[0])
      },
      trial("key", keys) { _ in
        var sum = 0
        for key in keys.strings { sum &+= ring.owner(of: key).id.utf8.count }
        return UInt64(sum)
      },
      trial("hash+batch", keys) { _ in
        var span = owners.mutableSpan
        ring.owners(ofKeys: keys.bytes.span, endingAt: keys.ends.span, into: &span)
        return UInt64(owners[0])
      },
      trial("binary", keys) { part in
        var sum = 0
        for index in part {
          sum &+= ring.ownerIndexByBinarySearch(ofPosition: keys.positions[index])
        }
        return UInt64(sum)
      },
    ]
  }

  private static func rivals(_ ring: Ring, _ keys: Keys) -> [Trial] {
    let points = Self.points(of: ring)
    let bare = points.map(\.position)
    func rival(_ name: String, _ sum: @escaping (UnsafePointer<UInt64>) -> UInt64) -> Trial {
      trial(name, keys) { part in
        unsafe keys.positions.withUnsafeBufferPointer {
          unsafe sum($0.baseAddress! + part.lowerBound)
        }
      }
    }
    return [
      unsafe rival("lower_bound") { sought in
        unsafe rival_lower_bound(bare, bare.count, sought, Keys.partCount)
      },
      unsafe rival("ketama") { sought in
        unsafe rival_ketama(points, points.count, sought, Keys.partCount)
      },
    ]
  }

  /// The arcs of a ring as a ketama continuum: what the ring takes from a member that has all.
  private static func points(of ring: Ring) -> [rival_point] {
    var builder = try! RingBuilder()
    try! builder.add(Member(id: "nobody"))
    let nothing = try! builder.build()
    let numbers = Dictionary(uniqueKeysWithValues: zip(ring.members.map(\.id), UInt64(0)...))
    return ring.diff(from: nothing).moves.map {
      rival_point(position: $0.positions.upperBound, owner: numbers[$0.to]!)
    }
  }
}
