/// What `DUMP` returns for one key: `u8 type | value | u16 format | u64 CRC-64 of all before`.
extension RedisDump {
  private static let trailerBytes = 10
  /// The RDB formats that Valkey numbers on its own.
  private static let valkeyFormats: ClosedRange<UInt64> = 80...81

  private static func number(_ bytes: ArraySlice<UInt8>) -> UInt64 {
    bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) }
  }

  private static func format(of payload: [UInt8]) -> UInt64 {
    number(payload.dropLast(8).suffix(2))
  }

  /// Whether a payload has the right checksum, and a format that is not too new.
  static func isValid(_ payload: [UInt8]) -> Bool {
    guard payload.count >= trailerBytes else { return false }
    var sum = RedisChecksum()
    sum.add(payload.dropLast(8))
    return sum.value == number(payload.suffix(8)) && format(of: payload) <= valkeyFormats.upperBound
  }

  private static func decoder(of payload: [UInt8], isLegacy: Bool) -> ValueDecoder {
    var decoder = ValueDecoder(
      DumpReader(Array(payload.dropLast(trailerBytes)), isLegacy: isLegacy))
    decoder.isValkey = !isLegacy && valkeyFormats.contains(format(of: payload))
    return decoder
  }

  private static func verifyEnd(of payload: [UInt8], _ decoder: ValueDecoder) throws {
    guard decoder.reader.offset == payload.count - trailerBytes else {
      throw decoder.reader.damage("more bytes follow the value")
    }
  }

  /// The commands by which `RESTORE` creates a key.
  ///
  /// - Parameter bytesMax: roughly how much more memory than the payload the commands may take.
  static func commands(
    of payload: [UInt8], _ name: [UInt8],
    growingBy bytesMax: Int = StoreLimits.largestValueByteCount,
    version: ClusterVersion = .latest
  ) throws -> [[[UInt8]]] {
    var decoder = decoder(of: payload, isLegacy: !version.has(.verifiedRestore))
    decoder.version = version
    decoder.limitGrowth(to: bytesMax, size: payload.count - trailerBytes)
    let commands = try decoder.commands(try decoder.reader.byte(), name, nil)
    try verifyEnd(of: payload, decoder)
    guard !commands.isEmpty else {
      throw decoder.reader.damage("the value \(decoder.unsupported ?? "is empty")")
    }
    return commands
  }

  /// Gives a key the value of a payload, or marks it as unsupported.
  ///
  /// - Parameter now: hash fields that expired by this time, in milliseconds since 1970, are
  ///   dropped.
  /// - Returns: what was skipped because Cyclades has no use for it.
  package static func decode(
    _ payload: [UInt8], into key: inout Key, now: UInt64
  ) throws -> Set<String> {
    var decoder = decoder(of: payload, isLegacy: false)
    decoder.now = now
    do {
      guard isValid(payload) else {
        throw DumpReader.Damage(description: "the DUMP payload has a wrong version or checksum")
      }
      key.commands = try decoder.commands(try decoder.reader.byte(), key.name, key.deadline)
      try verifyEnd(of: payload, decoder)
      key.unsupported = decoder.unsupported
    } catch let damage as DumpReader.Damage {
      guard damage.kind == .unsupported else {
        throw DumpReader.Damage(description: "\(key.label): \(damage)", kind: damage.kind)
      }
      key.unsupported = "has the unknown RDB type \(payload[0])"
    }
    return decoder.leftOut
  }
}
