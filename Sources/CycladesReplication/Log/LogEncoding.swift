import CCycladesWire
import CycladesPaxos
import CycladesTransport

/// A record of one group, and its position once it is being written.
struct LogRecord {
  enum Content {
    case promise(Ballot)
    case entry(Bytes, Slot)
    case drop(Slot)
    /// Repeated at the start of a segment, so that no older segment is needed for it.
    case repeatedPromise(Ballot)
    /// The forgotten slot, and whether the node is still out of the group.
    case repeatedDrop(Slot, isGone: Bool)
  }

  var group: Int
  var content: Content
  /// 0 if the record is not reported when durable.
  var token: UInt64 = 0
  var location = LogLocation(segment: 0, offset: 0, byteCount: 0)

  var frame: Bytes? {
    if case .entry(let frame, _) = content { frame } else { nil }
  }

  /// Fills in the prefix fields for this record. An entry's frame carries the rest.
  fileprivate func describe(in prefix: inout cyc_log_prefix) {
    prefix.node = 0
    prefix.round = 0
    switch content {
    case .entry: prefix.kind = UInt16(CYC_LOG_ENTRY)
    case .promise(let ballot), .repeatedPromise(let ballot):
      prefix.kind = UInt16(CYC_LOG_PROMISE)
      prefix.node = ballot.node.rawValue
      prefix.round = ballot.round
    case .drop(let slot):
      prefix.kind = UInt16(CYC_LOG_DROP)
      prefix.round = slot
    case .repeatedDrop(let slot, let isGone):
      prefix.kind = UInt16(isGone ? CYC_LOG_DROP : CYC_LOG_FORGOT)
      prefix.round = slot
    }
  }
}

/// Encodes one durable write: the records, each after a prefix, then an end marker, padding, and
/// parity over all of it (`cyc_log_write.h`).
enum LogEncoding {
  /// The physical sector of a disk. Writes start and end at multiples of it.
  static let blockBytes = Int(CYC_LOG_BLOCK_SIZE)
  private static let recordsMax = 400
  private static let bytesMax = 16 << 20

  /// How many of the records fit into one write, and its length, padding included and parity not.
  static func measure(_ records: [LogRecord]) -> (count: Int, length: Int) {
    var count = 0
    var byteCount = 0
    while count < records.count && count < recordsMax {
      let frame = records[count].frame?.byteCount ?? 0
      let end = align(byteCount, Int(CYC_LOG_RECORD_ALIGNMENT)) + Int(CYC_LOG_PREFIX_SIZE) + frame
      if count > 0 && end > bytesMax { break }
      byteCount = end
      count += 1
    }
    let end = align(byteCount, Int(CYC_LOG_RECORD_ALIGNMENT)) + Int(CYC_LOG_PREFIX_SIZE)
    return (count, align(end, blockBytes))
  }

  static func align(_ value: Int, _ alignment: Int) -> Int {
    (value + alignment - 1) & ~(alignment - 1)
  }

  /// Encodes a write and sets each record's location. Prefixes, padding and parity come from two
  /// small buffers; frames are referenced, not copied.
  ///
  /// The log may exceed the memory budget, here and while writing: a node that cannot write its log
  /// has to stop, and one write needs little.
  ///
  /// - Parameter place: The fields that all prefixes share: log, segment, start, length and
  ///   generation of the write.
  static func encode(
    _ records: inout [LogRecord], _ place: cyc_log_prefix, pool: BufferPool
  ) throws(TransportError) -> [Bytes] {
    let room =
      records.count * (Int(CYC_LOG_PREFIX_SIZE) + 8) + Int(CYC_LOG_PREFIX_SIZE) + blockBytes
    var prefixes = try Buffer(minimumCapacity: room, owedBy: pool)
    var cuts: [Int] = []
    cuts.reserveCapacity(records.count)
    var prefix = place
    var offset = Int(place.start)
    for position in records.indices {
      let start = align(offset, Int(CYC_LOG_RECORD_ALIGNMENT))
      prefixes.appendZeros(start - offset)
      let frame = records[position].frame?.byteCount ?? 0
      let size = Int(CYC_LOG_PREFIX_SIZE) + frame
      records[position].location = LogLocation(
        segment: place.segment, offset: UInt32(start + Int(CYC_LOG_PREFIX_SIZE)),
        byteCount: UInt32(frame))
      prefix.size = UInt32(size)
      prefix.first = position == 0 ? 1 : 0
      prefix.offset = UInt32(start)
      prefix.group = UInt32(records[position].group)
      records[position].describe(in: &prefix)
      if frame > Int(CYC_LOG_LOCATOR_THRESHOLD), let bytes = records[position].frame {
        prefix.round = locator(of: bytes, at: start + Int(CYC_LOG_PREFIX_SIZE) - Int(place.start))
      }
      append(prefix, to: &prefixes)
      cuts.append(prefixes.byteCount)
      offset = start + size
    }
    let end = align(offset, Int(CYC_LOG_RECORD_ALIGNMENT))
    prefixes.appendZeros(end - offset)
    append(self.end(of: prefix, at: UInt32(end)), to: &prefixes)
    let length = Int(place.length)
    prefixes.appendZeros(Int(place.start) + length - end - Int(CYC_LOG_PREFIX_SIZE))
    let all = prefixes.freeze()
    var slices: [Bytes] = []
    slices.reserveCapacity(2 * records.count + 2)
    var from = 0
    for (position, cut) in cuts.enumerated() {
      guard let frame = records[position].frame else { continue }
      slices.append(all.slice(from..<cut))
      slices.append(frame)
      from = cut
    }
    slices.append(all.slice(from..<all.byteCount))
    slices.append(try parity(of: slices, length: length, pool: pool))
    return slices
  }
}
