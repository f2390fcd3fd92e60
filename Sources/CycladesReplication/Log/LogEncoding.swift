import CCycladesWire
import CycladesPaxos
import CycladesTransport

/// A record of one group, and its position once it is being written.
struct LogRecord {
  enum Content {
    case promise(Ballot)
    case entry(ByteSlice, Slot)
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

  var frame: ByteSlice? {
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
  /// Copying a frame of up to this size costs less than a slice of its own.
  private static let copiedBytesMax = 1024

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

  /// Encodes a write into `slices`, which must be empty, and sets each record's location. Large
  /// frames are referenced; all else is in one buffer.
  ///
  /// The log may exceed the memory budget: a node that cannot write its log has to stop, and one
  /// write needs little.
  ///
  /// - Parameters:
  ///   - place: The fields that all prefixes share: log, segment, start, length and generation of
  ///     the write.
  ///   - isContiguous: Whether large frames are copied too, which gives one page-aligned slice.
  static func encode(
    _ records: inout [LogRecord], _ place: cyc_log_prefix, isContiguous: Bool, pool: BufferPool,
    into slices: inout [Bytes]
  ) throws(TransportError) {
    let length = Int(place.length)
    var room = length + cyc_log_parity_size(length)
    if !isContiguous {
      for record in records {
        if let frame = record.frame, frame.byteCount > copiedBytesMax { room -= frame.byteCount }
      }
    }
    var buffer = try Buffer(minimumCapacity: room, owedBy: pool)
    var references: [Reference] = []
    var prefix = place
    var offset = Int(place.start)
    for position in records.indices {
      let start = align(offset, Int(CYC_LOG_RECORD_ALIGNMENT))
      buffer.appendZeros(start - offset)
      let frame = records[position].frame
      let frameStart = start + Int(CYC_LOG_PREFIX_SIZE)
      offset = frameStart + (frame?.byteCount ?? 0)
      records[position].location = LogLocation(
        segment: place.segment, offset: UInt32(frameStart), byteCount: UInt32(offset - frameStart))
      prefix.size = UInt32(offset - start)
      prefix.first = position == 0 ? 1 : 0
      prefix.offset = UInt32(start)
      prefix.group = UInt32(records[position].group)
      records[position].describe(in: &prefix)
      if let frame, frame.byteCount > Int(CYC_LOG_LOCATOR_THRESHOLD) {
        prefix.round = locator(of: frame, at: frameStart - Int(place.start))
      }
      append(prefix, to: &buffer)
      guard let frame else { continue }
      if isContiguous || frame.byteCount <= copiedBytesMax {
        buffer.append(frame.span)
      } else {
        references.append(Reference(cut: buffer.byteCount, frame: frame))
      }
    }
    let end = align(offset, Int(CYC_LOG_RECORD_ALIGNMENT))
    buffer.appendZeros(end - offset)
    append(self.end(of: prefix, at: UInt32(end)), to: &buffer)
    buffer.appendZeros(Int(place.start) + length - end - Int(CYC_LOG_PREFIX_SIZE))
    appendParity(to: &buffer, references, length: length)
    let all = ByteSlice(buffer.freeze())
    var from = 0
    for reference in references {
      slices.append(all.slice(from..<reference.cut).object)
      slices.append(reference.frame.object)
      from = reference.cut
    }
    slices.append(all.dropFirst(from).object)
  }

  /// A frame that is not copied, and the offset in the write's buffer at which it belongs.
  struct Reference {
    var cut: Int
    var frame: ByteSlice
  }
}
