internal import CycladesStateMachine

/// The bitmap commands. Bit 0 is the most significant bit of the first byte.
extension Shard {
  /// Parses the bit offset; replies with an error if it is invalid or beyond the largest value.
  private func bitOffset(_ call: borrowing Invocation, _ reply: inout Reply) -> Int? {
    call.integer(
      at: 1, in: 0...Int64(valueBytesMax) * 8 - 1,
      or: "ERR bit offset is not an integer or out of range", &reply
    ).map { Int($0) }
  }

  /// The byte that holds a bit; 0 beyond the end of the value.
  private func byte(ofBit offset: Int, _ key: RawSpan) -> UInt8 {
    guard let entry = table.find(key), offset / 8 < entry.value.byteCount else { return 0 }
    return entry.value.byte(offset / 8)
  }

  private static func mask(ofBit offset: Int) -> UInt8 { 0x80 >> UInt8(offset % 8) }

  mutating func getBit(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let offset = bitOffset(call, &reply), admits(call[0], .string, &reply) else { return }
    reply.appendInteger(byte(ofBit: offset, call[0]) & Self.mask(ofBit: offset) == 0 ? 0 : 1)
  }

  mutating func setBit(_ call: borrowing Invocation, _ reply: inout Reply) {
    let text: StaticString = "ERR bit is not an integer or out of range"
    guard let offset = bitOffset(call, &reply),
      let bit = call.integer(at: 2, in: 0...1, or: text, &reply), admits(call[0], .string, &reply)
    else { return }
    guard admits(size: offset / 8 + 1, at: call[0], &reply) else { return }
    let (old, mask) = (byte(ofBit: offset, call[0]), Self.mask(ofBit: offset))
    let new = bit == 1 ? old | mask : old & ~mask
    let isLonger = table.find(call[0])?.value.byteCount ?? 0 <= offset / 8
    let changes = new != old || isLonger
    if changes || !clusterVersion.has(.unwatchedNoOps) { table.write(call[0], at: offset / 8, new) }
    if changes { notify(.string, "setbit", call[0]) }
    reply.appendInteger(old & mask == 0 ? 0 : 1)
  }

  mutating func countBits(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard clusterVersion.has(.redis74Commands) else { return countBitsByVersion2(call, &reply) }
    guard let range = BitRange(call, from: 1, &reply), admits(call[0], .string, &reply) else {
      return
    }
    guard let entry = table.find(call[0]), !range.isBackwards else { return reply.appendInteger(0) }
    reply.appendInteger(Int64(entry.value.oneCount(in: range.bits(of: entry.value.byteCount))))
  }

  /// Looks at the key before the arguments, and wants an end with a start.
  private func countBitsByVersion2(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard admits(call[0], .string, &reply) else { return }
    guard let entry = table.find(call[0]) else { return reply.appendInteger(0) }
    guard call.count != 2, call.count <= 4 else { return reply.appendSyntaxError() }
    if call.count > 1 {
      guard let start = call[1].integer, let end = call[2].integer else {
        return reply.appendNotInteger()
      }
      if start < 0, end < 0, start > end { return reply.appendInteger(0) }
    }
    guard let range = BitRange(call, from: 1, &reply) else { return }
    reply.appendInteger(Int64(entry.value.oneCount(in: range.bits(of: entry.value.byteCount))))
  }

  /// The bytes that BITCOUNT or BITPOS may scan.
  func bitsCost(_ call: borrowing Invocation) -> Int {
    let first = call.command.name == "bitpos" ? 2 : 1
    var reply = Reply()
    guard let entry = table.find(call[0]), let unit = BitUnit(call, first + 2, &reply) else {
      return 0
    }
    let start = first < call.count ? call[first].integer : 0
    let end = first + 1 < call.count ? call[first + 1].integer : -1
    return unit.bits(start ?? 0, end ?? -1, of: entry.value.byteCount).count / 8
  }

  mutating func findBit(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let bit = call[1].integer else { return reply.appendNotInteger() }
    guard bit == 0 || bit == 1 else {
      return reply.appendError("ERR The bit argument must be 1 or 0.")
    }
    // From cluster version 3, invalid arguments are an error whatever the key holds.
    if clusterVersion.has(.redis74Commands), BitRange(call, from: 2, &reply) == nil { return }
    guard admits(call[0], .string, &reply) else { return }
    guard let entry = table.find(call[0]) else { return reply.appendInteger(bit == 0 ? 0 : -1) }
    guard let range = BitRange(call, from: 2, &reply) else { return }
    let bits = range.bits(of: entry.value.byteCount)
    if let found = entry.value.firstBit(bit == 1, in: bits) {
      reply.appendInteger(Int64(found))
    } else {
      // Without an end argument, the value counts as padded with zeros.
      let isOpen = bit == 0 && call.count <= 3 && !bits.isEmpty
      reply.appendInteger(isOpen ? Int64(bits.upperBound) : -1)
    }
  }

  mutating func combineBits(_ call: borrowing Invocation, _ reply: inout Reply) {
    var operation: BitOperation?
    if call.arguments.equals(0, "AND") {
      operation = .and
    } else if call.arguments.equals(0, "OR") {
      operation = .or
    } else if call.arguments.equals(0, "XOR") {
      operation = .xor
    } else if !call.arguments.equals(0, "NOT") {
      return reply.appendSyntaxError()
    }
    guard operation != nil || call.count == 3 else {
      return reply.appendError("ERR BITOP NOT must be called with a single source key.")
    }
    var length = 0
    for index in 2..<call.count {
      guard admits(call[index], .string, &reply) else { return }
      length = max(length, table.find(call[index])?.value.byteCount ?? 0)
    }
    guard admitsRepetition(call, 2..<call.count, &reply),
      admits(size: length, at: call[1], &reply)
    else { return }
    // NOT is computed as XOR with all ones.
    var result = [UInt8](repeating: operation == nil ? 0xff : 0, count: length)
    for index in 2..<call.count {
      let step = index == 2 && operation != nil ? .or : operation ?? .xor
      if let entry = table.find(call[index]) {
        result.combine(step, with: entry.value)
      } else if step == .and {
        // The result is all zeros. Stop here, because a command may name a million missing keys.
        result = [UInt8](repeating: 0, count: length)
        break
      }
    }
    if length == 0 {
      if table.remove(call[1]) { notify(.generic, "del", call[1]) }
    } else {
      table.put(call[1], result.rawSpan, deadline: nil)
      notify(.string, "set", call[1])
    }
    reply.appendInteger(Int64(length))
  }
}

/// The last arguments of BITCOUNT and BITPOS: `[start [end [BYTE | BIT]]]`.
private struct BitRange {
  private let start: Int64
  private let end: Int64
  private let unit: BitUnit

  /// Parses the arguments from `first` on; replies with an error if one is invalid.
  init?(_ call: borrowing Invocation, from first: Int, _ reply: inout Reply) {
    guard call.count <= first + 3 else {
      reply.appendSyntaxError()
      return nil
    }
    let any = Int64.min...Int64.max
    guard let start = call.count > first ? call.integer(at: first, in: any, &reply) : 0,
      let unit = BitUnit(call, first + 2, &reply),
      let end = call.count > first + 1 ? call.integer(at: first + 1, in: any, &reply) : -1
    else { return nil }
    (self.start, self.end, self.unit) = (start, end, unit)
  }

  /// Whether both ends count from the end of the value, and the start is after the end.
  var isBackwards: Bool { start < 0 && end < start }

  func bits(of byteCount: Int) -> Range<Int> { unit.bits(start, end, of: byteCount) }
}

/// The unit of the start and end arguments of BITCOUNT and BITPOS.
private enum BitUnit {
  case byte, bit

  /// Parses the unit, which defaults to bytes; replies with an error if it is invalid.
  init?(_ call: borrowing Invocation, _ index: Int, _ reply: inout Reply) {
    if index >= call.count || call.arguments.equals(index, "BYTE") {
      self = .byte
    } else if call.arguments.equals(index, "BIT") {
      self = .bit
    } else {
      reply.appendSyntaxError()
      return nil
    }
  }

  /// The bits from start to end, both inclusive, which count from the end when they are negative.
  func bits(_ start: Int64, _ end: Int64, of byteCount: Int) -> Range<Int> {
    let size = self == .byte ? 8 : 1
    let count = Int64(byteCount * 8 / size)
    let first = max(start < 0 ? start + count : start, 0)
    let last = min(max(end < 0 ? end + count : end, 0), count - 1)
    return first <= last ? Int(first) * size..<(Int(last) + 1) * size : 0..<0
  }
}

extension RawSpan {
  /// The number of set bits in a range.
  fileprivate func oneCount(in bits: Range<Int>) -> Int {
    guard !bits.isEmpty else { return 0 }
    let bytes = bits.lowerBound / 8..<(bits.upperBound + 7) / 8
    // Count whole bytes, then subtract the bits before and after the range.
    let before = byte(bytes.lowerBound) & ~(0xff >> UInt8(bits.lowerBound % 8))
    let after = byte(bytes.upperBound - 1) & (0xff >> UInt8((bits.upperBound - 1) % 8 + 1))
    return extracting(bytes).oneCount - before.nonzeroBitCount - after.nonzeroBitCount
  }

  /// The first bit in a range that is 1, or 0.
  fileprivate func firstBit(_ isOne: Bool, in bits: Range<Int>) -> Int? {
    guard !bits.isEmpty else { return nil }
    /// The first such bit in a byte, at or after `bit`; 8 if there is none.
    func first(in byte: Int, from bit: Int = 0) -> Int {
      let wanted = (isOne ? self.byte(byte) : ~self.byte(byte)) & (0xff >> UInt8(bit))
      return wanted.leadingZeroBitCount
    }
    let start = bits.lowerBound / 8
    var found = start * 8 + first(in: start, from: bits.lowerBound % 8)
    if found == start * 8 + 8 {
      let end = (bits.upperBound + 7) / 8
      let byte =
        start + 1 + extracting(start + 1..<end).firstIndex(otherThan: isOne ? 0 : 0xff)
      guard byte < end else { return nil }
      found = byte * 8 + first(in: byte)
    }
    return found < bits.upperBound ? found : nil
  }
}
