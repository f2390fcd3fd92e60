import Testing

@testable import CycladesStore

@Suite("RESTORE by cluster version")
struct RestoreVerificationTests {
  private static func littleEndian(_ number: Int, bytes count: Int) -> [UInt8] {
    (0..<count).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
  }

  static func listpack(raw body: [UInt8], count: UInt16, extraBytes: Int = 0) -> [UInt8] {
    littleEndian(body.count + 7 + extraBytes, bytes: 4) + littleEndian(Int(count), bytes: 2) + body
      + [0xff]
  }

  private static func string(_ bytes: [UInt8]) -> [UInt8] {
    [0x80] + littleEndian(bytes.count, bytes: 4).reversed() + bytes
  }

  private static func list(_ listpack: [UInt8], container: UInt8 = 2) -> [UInt8] {
    [18, 1, container] + string(listpack)
  }

  /// A listpack of integers below 128.
  private static func numbers(_ numbers: [UInt8]) -> [UInt8] {
    listpack(raw: numbers.flatMap { [$0, 1] }, count: UInt16(numbers.count))
  }

  /// Restores a value, and returns how many elements the key has; `nil` if it is refused.
  private func restore(_ value: [UInt8], at version: ClusterVersion, format: UInt8 = 10) -> Int? {
    let harness = Harness()
    harness.shard.shard.clusterVersion = version
    var sum = RedisChecksum()
    sum.add(value + [format, 0])
    let payload =
      value + [format, 0] + Self.littleEndian(Int(truncatingIfNeeded: sum.value), bytes: 8)
    guard harness.run(bytes("RESTORE k 0") + [payload]) == Array("+OK\r\n".utf8) else { return nil }
    let replies = ["LLEN", "SCARD", "HLEN", "XLEN"].map { harness($0, "k") }
    return replies.compactMap { Int($0.dropFirst().dropLast()) }.first
  }

  @Test(
    "both forms of a back length are read, and version 1 still cuts the list", arguments: [2, 3])
  func backLengths(byteCount: Int) {
    let size = (1 << (7 * byteCount)) - 1 - 5
    let element = [0xf0] + Self.littleEndian(size, bytes: 4) + [UInt8](repeating: 120, count: size)
    let rest = [UInt8](repeating: 0xff, count: byteCount - 1)
    func list(_ backLength: [UInt8]) -> [UInt8] {
      Self.list(Self.listpack(raw: element + backLength + [7, 1], count: 2))
    }
    #expect(restore(list([0x7f] + rest), at: .v1) == 2)
    #expect(restore(list([0x7f] + rest), at: .v2) == 2)
    #expect(restore(list([0, 0xff] + rest), at: .v1) == 1)
    #expect(restore(list([0, 0xff] + rest), at: .v2) == 2)
  }

  /// Two elements, 1 and 2.
  private static func ziplist(size: UInt8 = 15, tail: UInt8 = 12, count: UInt8 = 2, back: UInt8 = 2)
    -> [UInt8]
  {
    [10] + string([size, 0, 0, 0, tail, 0, 0, 0, count, 0, 0, 0xf2, back, 0xf3, 0xff])
  }

  /// One entry, 0-1.
  private static func stream(
    live: UInt8 = 1, deleted: UInt8 = 0, terminator: UInt8 = 0, elements: UInt8 = 4,
    length: UInt8 = 1, keyBytes: Int = 16, groups: [UInt8] = [0]
  ) -> [UInt8] {
    let node = numbers([live, deleted, 1, 9, terminator, 2, 0, 1, 9, elements])
    let head = [15, 1] + string([UInt8](repeating: 0, count: keyBytes)) as [UInt8]
    return head + string(node) + [length, 0, 1] + groups
  }

  /// A group in which entry 0-1 is pending, and consumers that each have it.
  private static func group(consumers: [UInt8]) -> [UInt8] {
    let (id, time) = ([UInt8](repeating: 0, count: 15) + [1], [UInt8](repeating: 0, count: 8))
    var bytes = [1, 1, 103, 0, 1, 1] + id + time as [UInt8]
    bytes += [1, UInt8(consumers.count)]
    for name in consumers { bytes += [[1, name], time, [1], id].joined() }
    return bytes
  }

  /// Each is inconsistent in one way; the number is how many elements version 1 makes of it.
  private static let inconsistent: [String: (value: [UInt8], legacy: Int)] = [
    "listpack size": (list(listpack(raw: [1, 1], count: 1, extraBytes: 1)), 1),
    "listpack count": (list(listpack(raw: [1, 1], count: 2)), 1),
    "listpack end": (list(listpack(raw: [1, 1, 0xff, 2, 1], count: .max)), 1),
    "listpack back length": (list(listpack(raw: [1, 2], count: 1)), 1),
    "quicklist container": (list(numbers([1]), container: 3), 1),
    "ziplist size": (ziplist(size: 16), 2),
    "ziplist tail": (ziplist(tail: 10), 2),
    "ziplist count": (ziplist(count: 3), 2),
    "ziplist back length": (ziplist(back: 3), 2),
    "intset order": ([11] + string([2, 0, 0, 0, 2, 0, 0, 0, 5, 0, 4, 0]), 2),
    "repeated member": ([2, 2, 1, 97, 1, 97], 1),
    "repeated field": ([16] + string(numbers([1, 2, 1, 3])), 1),
    "stream node count": (stream(live: 2), 1),
    "stream deleted count": (stream(deleted: 1), 1),
    "stream header": (stream(terminator: 1), 1),
    "stream entry size": (stream(elements: 5), 1),
    "stream length": (stream(length: 2), 1),
    "stream node ID": (stream(keyBytes: 17), 1),
    "pending entry without consumer": (stream(groups: group(consumers: [])), 1),
    "pending entry with two consumers": (stream(groups: group(consumers: [97, 98])), 1),
  ]

  @Test("version 2 refuses what version 1 keeps accepting", arguments: inconsistent.keys.sorted())
  func inconsistency(name: String) throws {
    let (value, legacy) = try #require(Self.inconsistent[name])
    #expect(restore(value, at: .v1) == legacy)
    #expect(restore(value, at: .v2) == nil)
  }

  @Test(
    "the same values are accepted when they are consistent", arguments: [ClusterVersion.v1, .v2])
  func consistent(version: ClusterVersion) {
    #expect(restore(Self.list(Self.numbers([1])), at: version) == 1)
    #expect(restore(Self.list(Self.listpack(raw: [1, 1], count: .max)), at: version) == 1)
    #expect(restore(Self.ziplist(), at: version) == 2)
    #expect(restore(Self.stream(groups: Self.group(consumers: [97])), at: version) == 1)
  }

  @Test("hashes in the encodings for field TTLs are read from version 2 on, and their TTLs from 3")
  func fieldTTLs() {
    let time = Self.littleEndian(4_000_000_000_000, bytes: 8)
    for hasTTL in [false, true] {
      let ttl: UInt8 = hasTTL ? 1 : 0
      let listpack = Self.listpack(
        raw: [1, 1, 2, 1] + (hasTTL ? [0xf4] + time + [9] : [0, 1]), count: 3)
      let values: [(format: UInt8, parts: [[UInt8]])] = [
        (12, [[24], time, [1, ttl, 1, 97, 1, 98]]),
        (12, [[25], time, Self.string(listpack)]),
        (80, [[22, 1, 1, 97, 1, 98], hasTTL ? time : Self.littleEndian(-1, bytes: 8)]),
      ]
      for (format, parts) in values {
        let value = Array(parts.joined())
        #expect(restore(value, at: .v1, format: format) == nil)
        #expect(restore(value, at: .v2, format: format) == (hasTTL ? nil : 1))
        #expect(restore(value, at: .v3, format: format) == 1)
        #expect(restore(value.dropLast(), at: .v3, format: format) == nil)
      }
      // Release candidates of Redis 7.4.
      let delay = hasTTL ? [0x81] + time.reversed() : [0]
      for value in [[22, 1] + delay + [1, 97, 1, 98], [23] + Self.string(listpack)] {
        #expect(restore(value, at: .v2, format: 12) == nil)
        #expect(restore(value, at: .v3, format: 12) == 1)
      }
    }
    let negative = Self.littleEndian(-2, bytes: 8)
    #expect(restore([22, 1, 1, 97, 1, 98] + negative, at: .v3, format: 80) == nil)
    #expect(restore([24] + negative + [1, 9, 1, 97, 1, 98], at: .v3, format: 12) == nil)
  }
}
