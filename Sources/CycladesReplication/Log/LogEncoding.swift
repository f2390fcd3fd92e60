import CCycladesWire
import CycladesPaxos
import CycladesTransport

/// What the log takes for one group, and where it stands once it is on its way.
struct LogRecord {
  enum Content {
    case promise(Ballot)
    case entry(Bytes, Slot)
    case drop(Slot)
    /// At the start of a segment, so that no older one is needed for it.
    case repeatedPromise(Ballot)
    /// What was forgotten, and whether the node has no part in the group still.
    case repeatedDrop(Slot, isGone: Bool)
  }

  var group: Int
  var content: Content
  /// 0 when nobody waits for it.
  var token: UInt64 = 0
  var location = LogLocation(segment: 0, offset: 0, byteCount: 0)

  var frame: Bytes? {
    if case .entry(let frame, _) = content { frame } else { nil }
  }

  /// Says in a prefix what the record is; of an entry its frame says the rest.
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

/// The bytes of one durable write: records, each behind a prefix, the end, padding, and a parity over all
/// of it (`cyc_log_write.h`).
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

  /// The slices of a write of these records, which learn where they stand: prefixes, padding and parity
  /// from two small buffers, frames as they are.
  ///
  /// Here and on the way to the disk memory is owed: a node that could not write its log would have to stop,
  /// and what one write takes is little.
  ///
  /// - Parameter place: log, segment, start, length and generation of the write, which all prefixes share.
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
