internal import CycladesStateMachine

/// BITFIELD: a string as integers of any width, at any bit.
struct BitField {
  enum Overflow { case wrap, saturate, fail }

  enum Action {
    case get
    case set(Int64)
    case add(Int64)
  }

  /// The type and the bit offset of a field.
  struct Place {
    let isSigned: Bool
    let bitCount: Int
    let offset: Int

    /// The bytes that it touches.
    var bytes: Range<Int> { offset / 8..<(offset + bitCount + 7) / 8 }

    /// Parses a type such as `u8`, and an offset in bits or, after `#`, in fields.
    init(_ arguments: borrowing Arguments, at index: Int, valueBytesMax: Int) throws(PlaceError) {
      let type = arguments[index]
      guard type.byteCount > 1, [UInt8(ascii: "i"), UInt8(ascii: "u")].contains(type.byte(0)),
        let width = type.extracting(1..<type.byteCount).integer
      else { throw .type }
      isSigned = type.byte(0) == UInt8(ascii: "i")
      guard width >= 1, width <= (isSigned ? 64 : 63) else { throw .type }
      bitCount = Int(width)
      let text = arguments[index + 1]
      let isCounted = text.byteCount > 0 && text.byte(0) == UInt8(ascii: "#")
      guard let number = text.extracting((isCounted ? 1 : 0)..<text.byteCount).integer else {
        throw .offset
      }
      let (bits, overflows) = number.multipliedReportingOverflow(by: isCounted ? width : 1)
      guard !overflows, bits >= 0, bits / 8 < Int64(valueBytesMax) else { throw .offset }
      offset = Int(bits)
    }
  }

  enum PlaceError: Error { case type, offset }

  let place: Place
  let action: Action
  let overflow: Overflow

  /// The field's new value and the value to reply with; `nil` on overflow in FAIL mode.
  func result(of old: Int128) -> (new: Int128, answer: Int128)? {
    let wanted: Int128
    switch action {
    case .get: return (old, old)
    case .add(let amount): wanted = old + Int128(amount)
    // For an unsigned field, Redis reads a negative value as a large one.
    case .set(let value):
      wanted = place.isSigned ? Int128(value) : Int128(UInt64(bitPattern: value))
    }
    let count = Int128(1) << Int128(place.bitCount)
    let least: Int128 = place.isSigned ? -(count / 2) : 0
    let most = least + count - 1
    var new = wanted
    if wanted < least || wanted > most {
      switch overflow {
      case .fail: return nil
      case .saturate:
        // Redis treats a SET of a value almost 2^64 below the maximum as too large, not too small.
        var isAbove = wanted > most
        if case .set = action { isAbove = isAbove || most - wanted > Int64.max }
        new = isAbove ? most : least
      case .wrap:
        new = (wanted - least) % count
        new = (new < 0 ? new + count : new) + least
      }
    }
    if case .set = action { return (new, old) }
    return (new, new)
  }
}

extension BitField.Place {
  /// Reads the field from a value, which is padded with zeros.
  func read(_ value: RawSpan) -> Int128 {
    let whole = bytes.reduce(Int128(0)) { sum, index in
      sum << 8 | Int128(index < value.byteCount ? value.byte(index) : 0)
    }
    let mask = (Int128(1) << Int128(bitCount)) - 1
    let found = whole >> Int128(bytes.upperBound * 8 - offset - bitCount) & mask
    return isSigned && found > mask / 2 ? found - mask - 1 : found
  }

  /// The bytes that the field touches, with a new integer stored in it.
  func bytes(of value: RawSpan, holding new: Int128) -> [UInt8] {
    let shift = Int128(bytes.upperBound * 8 - offset - bitCount)
    let mask = ((Int128(1) << Int128(bitCount)) - 1) << shift
    var whole = bytes.reduce(Int128(0)) { sum, index in
      sum << 8 | Int128(index < value.byteCount ? value.byte(index) : 0)
    }
    whole = whole & ~mask | new << shift & mask
    return bytes.map { UInt8(truncatingIfNeeded: whole >> Int128(8 * (bytes.upperBound - 1 - $0))) }
  }
}

extension Shard {
  /// BITFIELD, and BITFIELD_RO, which allows only GET.
  mutating func editFields(
    _ call: borrowing Invocation, onlyReads: Bool, _ reply: inout Reply
  ) {
    guard let fields = readFields(call, &reply) else { return }
    let isWriting = fields.contains { if case .get = $0.action { false } else { true } }
    if isWriting, onlyReads {
      return reply.appendError("ERR BITFIELD_RO only supports the GET subcommand")
    }
    // Check first that the reply fits, because a write must be reported. An integer takes up to 23
    // bytes.
    guard admits(call[0], .string, &reply), reply.hasRoom(for: 23 * fields.count) else { return }
    var (isLonger, hasChanged) = (false, false)
    if isWriting {
      // The value grows to cover every written field, even one whose write fails.
      var end = 0
      for field in fields {
        if case .get = field.action { continue }
        end = max(end, field.place.bytes.upperBound)
      }
      guard admits(length: end, &reply), admits(size: end, at: call[0], &reply) else { return }
      let length = table.find(call[0])?.value.byteCount ?? 0
      isLonger = length < end
      if isLonger { table.write(call[0], at: end - 1, 0) }
    }
    reply.appendArray(fields.count)
    for field in fields {
      var old: Int128 = 0
      var bytes: [UInt8] = []
      var result: (new: Int128, answer: Int128)?
      if let entry = table.find(call[0]) {
        old = field.place.read(entry.value)
        result = field.result(of: old)
        if let result { bytes = field.place.bytes(of: entry.value, holding: result.new) }
      } else {
        result = field.result(of: 0)
      }
      guard let result else {
        reply.appendNull(call.version)
        continue
      }
      reply.appendInteger(Int64(truncatingIfNeeded: result.answer))
      if case .get = field.action { continue }
      hasChanged = hasChanged || isLonger || result.new != old
      if result.new != old {
        _ = table.write(call[0], at: field.place.bytes.lowerBound, bytes.rawSpan)
      }
    }
    if hasChanged { notify(.string, "setbit", call[0]) }
  }

  private func readFields(
    _ call: borrowing Invocation, _ reply: inout Reply
  ) -> [BitField]? {
    var fields: [BitField] = []
    var overflow = BitField.Overflow.wrap
    var index = 1
    while index < call.count {
      let left = call.count - index - 1
      if left >= 1, call.arguments.equals(index, "OVERFLOW") {
        if call.arguments.equals(index + 1, "WRAP") {
          overflow = .wrap
        } else if call.arguments.equals(index + 1, "SAT") {
          overflow = .saturate
        } else if call.arguments.equals(index + 1, "FAIL") {
          overflow = .fail
        } else {
          reply.appendError("ERR Invalid OVERFLOW type specified")
          return nil
        }
        index += 2
        continue
      }
      let isGet = left >= 2 && call.arguments.equals(index, "GET")
      let isSet = left >= 3 && call.arguments.equals(index, "SET")
      guard isGet || isSet || left >= 3 && call.arguments.equals(index, "INCRBY") else {
        reply.appendSyntaxError()
        return nil
      }
      let place: BitField.Place
      do throws(BitField.PlaceError) {
        place = try BitField.Place(
          call.arguments, at: index + 1, valueBytesMax: valueBytesMax)
      } catch {
        reply.appendError(
          error == .type
            ? "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported "
              + "but i64 is." : "ERR bit offset is not an integer or out of range")
        return nil
      }
      var action = BitField.Action.get
      if !isGet {
        guard let value = call[index + 3].integer else {
          reply.appendNotInteger()
          return nil
        }
        action = isSet ? .set(value) : .add(value)
      }
      fields.append(BitField(place: place, action: action, overflow: overflow))
      index += isGet ? 3 : 4
    }
    return fields
  }
}

extension BitField {
  /// The size to which BITFIELD may extend a value; `key` is the position of the key argument.
  static func claimedByteCount(of arguments: borrowing Arguments, key: Int) -> Int {
    var end = 0
    for index in key + 1..<max(key + 1, arguments.count - 3)
    where arguments.equals(index, "SET") || arguments.equals(index, "INCRBY") {
      let place = try? Place(
        arguments, at: index + 1, valueBytesMax: StoreLimits.largestValueByteCount)
      end = max(end, place?.bytes.upperBound ?? 0)
    }
    return end
  }
}

extension Command {
  /// The size to which a command may extend a value through an offset: a few digits in SETRANGE or
  /// SETBIT can stand for half a gigabyte.
  ///
  /// - Parameters:
  ///   - arguments: the request.
  ///   - first: the position of the first argument after the name.
  package func claimedByteCount(of arguments: borrowing Arguments, from first: Int = 1) -> Int {
    if growth == .fields { return BitField.claimedByteCount(of: arguments, key: first) }
    guard case .offset(let offsetsPerByte) = growth, arguments.count > first + 1,
      let offset = arguments.integer(first + 1), offset > 0
    else { return 0 }
    let end = offset / offsetsPerByte
    // The handler rejects a size that no value can have.
    return end <= StoreLimits.largestValueByteCount ? Int(end) : 0
  }
}
