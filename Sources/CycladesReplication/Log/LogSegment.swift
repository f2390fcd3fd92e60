import CycladesPaxos
import Glibc

/// One file of the log.
struct LogSegment {
  /// Numbers have no gaps. They start at 1; the oldest segments go when snapshots cover them.
  var number: UInt64
  var path: String
  var descriptor: Int32
  /// Bytes used, once the segment is full.
  var byteCount = 0
  /// The file is allocated up to here, with zeros or an old segment, so overwriting it changes no
  /// metadata.
  var preparedThrough = 0
  /// By group: the last slot of any record in the segment, 0 for none.
  private(set) var lastSlots: [Slot]

  mutating func addGroup() { lastSlots.append(0) }

  mutating func note(_ slot: Slot, group: Int) {
    lastSlots[group] = max(lastSlots[group], slot)
  }

  private static let head = "segment-"
  private static let spareHead = "spare-"
  private static let tail = ".log"

  static func name(_ number: UInt64) -> String { name(head, number) }
  static func spareName(_ number: UInt64) -> String { name(spareHead, number) }

  /// The segment number in a file name; `nil` if the file is not a segment.
  static func number(_ name: String) -> UInt64? { number(name, after: head) }
  static func spareNumber(_ name: String) -> UInt64? { number(name, after: spareHead) }

  private static func name(_ head: String, _ number: UInt64) -> String {
    let digits = String(number)
    return head + String(repeating: "0", count: max(0, 10 - digits.count)) + digits + tail
  }

  private static func number(_ name: String, after head: String) -> UInt64? {
    guard name.hasPrefix(head), name.hasSuffix(tail) else { return nil }
    return UInt64(name.dropFirst(head.count).dropLast(tail.count))
  }

  /// Creates a segment from a spare, or as a new file if there is none.
  static func create(
    _ number: UInt64, in folder: String, groupCount: Int, _ spares: inout SpareSegments
  ) throws(ReplicationError) -> LogSegment {
    let isSpare = try spares.become(folder + "/" + name(number))
    var segment = try open(
      number, in: folder, groupCount: groupCount, isSpare ? 0 : O_CREAT | O_EXCL)
    segment.preparedThrough = try Files.size(segment.descriptor, segment.path)
    return segment
  }

  static func open(
    _ number: UInt64, in folder: String, groupCount: Int, _ flags: Int32 = 0
  ) throws(ReplicationError) -> LogSegment {
    let path = folder + "/" + name(number)
    let descriptor = try Files.open(path, O_RDWR | flags)
    return LogSegment(
      number: number, path: path, descriptor: descriptor,
      lastSlots: Array(repeating: 0, count: groupCount))
  }
}
