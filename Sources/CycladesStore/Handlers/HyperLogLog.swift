internal import CycladesStateMachine

/// A HyperLogLog sketch: estimates the number of distinct elements with 16,384 registers, in about
/// 12 KiB at most.
///
/// Fourteen bits of an element's hash select a register, which keeps the longest run of zeros seen
/// at the start of the other bits. (P. Flajolet et al., "HyperLogLog", 2007; the estimator is from
/// O. Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", 2017.)
///
/// The key's value is a string in Redis' format:
///
/// ```
/// "HYLL" | u8 form | 3 zeros | u64 cached count, whose highest bit marks it as stale
/// form 0   dense: 6 bits per register, the lowest first
/// form 1   sparse: 00nnnnnn or 01nnnnnn nnnnnnnn  n + 1 registers of zero
///                  1vvvvvnn                       n + 1 registers of v + 1
/// ```
struct HyperLogLog {
  static let registerCount = 1 << 14
  private static let headByteCount = 16
  static let denseByteCount = headByteCount + registerCount * 6 / 8
  /// Beyond this size the sparse encoding is not worth it.
  private static let sparseBytesMax = 3000

  var registers = [UInt8](repeating: 0, count: registerCount)

  enum ValueError: Error {
    /// The string is not a HyperLogLog.
    case other
    case damaged
  }

  init() {}

  /// Merges an encoded sketch: each register becomes the maximum of both.
  ///
  /// - Complexity: O(*n*) for the *n* bytes of the value, because runs of zeros are skipped.
  mutating func merge(_ value: RawSpan) throws(ValueError) {
    guard Self.hasHead(value), value.byte(4) == 1 || Self.isDense(value) else { throw .other }
    if Self.isDense(value) {
      // Three bytes hold four registers.
      let bytes = value.array
      var (offset, index) = (Self.headByteCount, 0)
      while index < registers.count {
        let (a, b, c) = (bytes[offset], bytes[offset + 1], bytes[offset + 2])
        registers[index] = max(registers[index], a & 63)
        registers[index + 1] = max(registers[index + 1], a >> 6 | b << 2 & 63)
        registers[index + 2] = max(registers[index + 2], b >> 4 | c << 4 & 63)
        registers[index + 3] = max(registers[index + 3], c >> 2)
        offset += 3
        index += 4
      }
      return
    }
    var (offset, index) = (Self.headByteCount, 0)
    while offset < value.byteCount {
      let byte = value.byte(offset)
      var (run, level) = (Int(byte & 0x3f) + 1, UInt8(0))
      if byte & 0x80 != 0 {
        (run, level) = (Int(byte & 3) + 1, byte >> 2 & 31 + 1)
      } else if byte & 0x40 != 0 {
        offset += 1
        guard offset < value.byteCount else { throw .damaged }
        run = Int(byte & 0x3f) << 8 + Int(value.byte(offset)) + 1
      }
      guard run <= registers.count - index else { throw .damaged }
      if level > 0 {
        for place in index..<index + run { registers[place] = max(registers[place], level) }
      }
      index += run
      offset += 1
    }
    guard index == registers.count else { throw .damaged }
  }

  private static func hasHead(_ value: RawSpan) -> Bool {
    value.byteCount >= headByteCount
      && value.extracting(0..<4).isEqual(to: Array("HYLL".utf8).rawSpan)
  }

  /// Whether a value has the dense encoding.
  static func isDense(_ value: RawSpan) -> Bool {
    value.byteCount == denseByteCount && value.byte(4) == 0 && hasHead(value)
  }

  /// The encoded value: sparse if that is short and `dense` is false, otherwise dense.
  func encoded(dense: Bool) -> [UInt8] {
    if !dense, let runs { return Self.head(form: 1) + runs }
    var bytes = Self.head(form: 0)
    var (held, bits) = (0, 0)
    for register in registers {
      held |= Int(register) << bits
      bits += 6
      while bits >= 8 {
        bytes.append(UInt8(truncatingIfNeeded: held))
        held >>= 8
        bits -= 8
      }
    }
    return bytes
  }

  private static func head(form: UInt8) -> [UInt8] {
    Array("HYLL".utf8) + [form, 0, 0, 0] + [0, 0, 0, 0, 0, 0, 0, 0x80]
  }

  /// The sparse encoding; `nil` if it would be too long, or a register exceeds its range.
  private var runs: [UInt8]? {
    var runs: [UInt8] = []
    var index = 0
    while index < registers.count {
      let level = registers[index]
      guard level <= 32, runs.count < Self.sparseBytesMax - Self.headByteCount else { return nil }
      var end = index + 1
      while end < registers.count, registers[end] == level { end += 1 }
      while index < end {
        let run = min(end - index, level > 0 ? 4 : registers.count)
        if level > 0 {
          runs.append(0x80 | (level - 1) << 2 | UInt8(run - 1))
        } else if run <= 64 {
          runs.append(UInt8(run - 1))
        } else {
          runs += [0x40 | UInt8((run - 1) >> 8), UInt8(truncatingIfNeeded: run - 1)]
        }
        index += run
      }
    }
    return runs
  }

  /// The estimate.
  var count: Int64 {
    var counts = [Int32](repeating: 0, count: 64)
    for register in registers { counts[Int(register & 63)] += 1 }
    let levels = counts.map { Double($0) }
    let all = Double(Self.registerCount)
    let most = 64 - 14
    var sum = all * Self.tau((all - levels[most + 1]) / all)
    for level in (1...most).reversed() { sum = (sum + levels[level]) / 2 }
    sum += all * Self.sigma(levels[0] / all)
    // 1 / (2 ln 2)
    let estimate = (0.721347520444481703680 * all * all / sum).rounded()
    // SETRANGE can produce registers that no element would, and whose estimate overflows.
    return estimate < 0x1p63 ? Int64(estimate) : .max
  }

  private static func tau(_ start: Double) -> Double {
    if start == 0 || start == 1 { return 0 }
    var (x, weight, sum, before) = (start, 1.0, 1 - start, 0.0)
    repeat {
      x = x.squareRoot()
      before = sum
      weight /= 2
      sum -= (1 - x) * (1 - x) * weight
    } while sum != before
    return sum / 3
  }

  private static func sigma(_ start: Double) -> Double {
    if start == 1 { return .infinity }
    var (x, weight, sum, before) = (start, 1.0, start, 0.0)
    repeat {
      x *= x
      before = sum
      sum += x * weight
      weight *= 2
    } while sum != before
    return sum
  }
}

extension HyperLogLog {
  /// The register of an element, and the least value that it must hold.
  static func place(of element: RawSpan) -> (register: Int, level: UInt8) {
    let hash = murmur(element)
    let rest = hash >> 14 | 1 << 50
    return (Int(hash & 0x3fff), UInt8(rest.trailingZeroBitCount + 1))
  }

  /// MurmurHash64A (A. Appleby), with Redis' seed.
  private static func murmur(_ bytes: RawSpan) -> UInt64 {
    let factor: UInt64 = 0xc6a4_a793_5bd1_e995
    var hash = 0xadc8_3b19 ^ UInt64(bytes.byteCount) &* factor
    var offset = 0
    func word(_ count: Int) -> UInt64 {
      (0..<count).reduce(0) { $0 | UInt64(bytes.byte(offset + $1)) << (8 * UInt64($1)) }
    }
    while offset + 8 <= bytes.byteCount {
      var word = word(8) &* factor
      word ^= word >> 47
      hash = (hash ^ word &* factor) &* factor
      offset += 8
    }
    if offset < bytes.byteCount { hash = (hash ^ word(bytes.byteCount - offset)) &* factor }
    hash = (hash ^ hash >> 47) &* factor
    return hash ^ hash >> 47
  }

  /// Where a register of the dense form begins: a byte of the value, and a bit in it.
  private static func bit(of index: Int) -> (byte: Int, shift: Int) {
    (headByteCount + index * 6 / 8, index * 6 % 8)
  }

  /// A register of the dense form.
  static func register(_ index: Int, in value: RawSpan) -> UInt8 {
    let (byte, shift) = bit(of: index)
    let next = shift > 2 ? UInt16(value.byte(byte + 1)) << 8 : 0
    return UInt8((next | UInt16(value.byte(byte))) >> UInt16(shift) & 63)
  }

  /// The bytes of the dense form that change with a register, and where they are.
  static func bytes(
    _ index: Int, holding level: UInt8, in value: RawSpan
  ) -> (offset: Int, bytes: [UInt8]) {
    let (byte, shift) = bit(of: index)
    let isSplit = shift > 2
    var both = UInt16(value.byte(byte)) | (isSplit ? UInt16(value.byte(byte + 1)) << 8 : 0)
    both = both & ~(63 << UInt16(shift)) | UInt16(level) << UInt16(shift)
    let low = UInt8(truncatingIfNeeded: both)
    return (byte, isSplit ? [low, UInt8(both >> 8)] : [low])
  }
}

extension Shard {
  /// Merges a key's sketch, if it exists, into `sketch`. Returns whether it was dense; `nil` after
  /// replying with an error.
  private func merge(
    _ key: RawSpan, into sketch: inout HyperLogLog, _ reply: inout Reply
  ) -> Bool? {
    guard admits(key, .string, &reply) else { return nil }
    guard let entry = table.find(key) else { return false }
    do throws(HyperLogLog.ValueError) {
      try sketch.merge(entry.value)
      return HyperLogLog.isDense(entry.value)
    } catch {
      reply.appendError(
        error == .other
          ? "WRONGTYPE Key is not a valid HyperLogLog string value."
          : "INVALIDOBJ Corrupted HLL object detected")
      return nil
    }
  }

  private mutating func put(_ key: RawSpan, _ sketch: HyperLogLog, isDense: Bool) {
    table.put(key, sketch.encoded(dense: isDense).rawSpan, deadline: table.deadline(of: key))
    notify(.string, "pfadd", key)
  }

  mutating func addToSketch(_ call: borrowing Invocation, _ reply: inout Reply) {
    var isDense = false
    if let entry = table.find(call[0]), entry.kind == ValueKind.string.rawValue {
      isDense = HyperLogLog.isDense(entry.value)
    }
    if isDense { return reply.appendInteger(raiseRegisters(call) ? 1 : 0) }
    var sketch = HyperLogLog()
    guard merge(call[0], into: &sketch, &reply) != nil else { return }
    var hasChanged = !table.contains(call[0])
    for index in 1..<max(1, call.count) {
      let (register, level) = HyperLogLog.place(of: call[index])
      if level > sketch.registers[register] {
        sketch.registers[register] = level
        hasChanged = true
      }
    }
    if hasChanged { put(call[0], sketch, isDense: false) }
    reply.appendInteger(hasChanged ? 1 : 0)
  }

  /// Updates a dense sketch in place; returns whether a register changed.
  private mutating func raiseRegisters(_ call: borrowing Invocation) -> Bool {
    var hasChanged = false
    for index in 1..<max(1, call.count) {
      let (register, level) = HyperLogLog.place(of: call[index])
      var change: (offset: Int, bytes: [UInt8])?
      if let entry = table.find(call[0]), HyperLogLog.register(register, in: entry.value) < level {
        change = HyperLogLog.bytes(register, holding: level, in: entry.value)
      }
      guard let change else { continue }
      _ = table.write(call[0], at: change.offset, change.bytes.rawSpan)
      hasChanged = true
    }
    // Invalidate the cached cardinality, which a value from Redis may have.
    if hasChanged {
      table.write(call[0], at: 15, 0x80)
      notify(.string, "pfadd", call[0])
    }
    return hasChanged
  }

  mutating func countSketches(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard admitsRepetition(call, 0..<call.count, &reply),
      let (merged, _) = mergedSketch(call, &reply)
    else { return }
    reply.appendInteger(merged.count)
  }

  private func mergedSketch(
    _ call: borrowing Invocation, _ reply: inout Reply
  ) -> (HyperLogLog, isDense: Bool)? {
    var (merged, isDense) = (HyperLogLog(), false)
    for index in 0..<call.count {
      guard let isOther = merge(call[index], into: &merged, &reply) else { return nil }
      isDense = isDense || isOther
    }
    return (merged, isDense)
  }

  mutating func mergeSketches(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard admitsRepetition(call, 0..<call.count, &reply),
      let (merged, isDense) = mergedSketch(call, &reply)
    else { return }
    guard admits(size: HyperLogLog.denseByteCount, at: call[0], &reply) else { return }
    put(call[0], merged, isDense: isDense)
    reply.appendOK()
  }
}
