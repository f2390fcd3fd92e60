internal import CCycladesRESP
internal import CycladesStateMachine

/// The encoding of a command in the log: a numeric code, the protocol version of the reply, and the
/// arguments after the name. `CSources/RESP/packed.c` has the byte layout.
public enum PackedCommand {
  /// The size of a request in packed form.
  ///
  /// `arguments` are those of the request, with the command's name first.
  package static func byteCount(_ arguments: borrowing Arguments) -> Int {
    let list = arguments.list
    guard list.count > 0 else { return CYC_PACKED_HEADER }
    return unsafe cyc_packed_size(list.storage.baseAddress! + 1, UInt32(list.count - 1))
  }

  /// Writes a whole request in packed form: exactly ``byteCount(_:)`` bytes.
  package static func encode(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion,
    into out: UnsafeMutableRawPointer
  ) {
    let list = arguments.list
    precondition(arguments.count == list.count, "a request within another is packed by `pack`")
    let count = UInt32(max(list.count - 1, 0))
    unsafe arguments.bytes.withUnsafeBytes { raw in
      unsafe cyc_packed_encode(
        header(command, count, version),
        raw.baseAddress?.assumingMemoryBound(to: UInt8.self), list.storage.baseAddress! + 1,
        out.assumingMemoryBound(to: UInt8.self))
    }
  }

  /// The packed form of a request, split into the bytes before argument `kept` and those after it.
  ///
  /// - Parameter kept: the position in `arguments`, above 0.
  package static func around(
    _ kept: Int, _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion
  ) -> (head: [UInt8], tail: [UInt8]) {
    let list = arguments.list
    precondition(arguments.count == list.count && kept > 0 && kept < list.count)
    let count = UInt32(list.count - 1)
    var size = CYC_PACKED_HEADER + Int(count) * MemoryLayout<UInt32>.size
    for index in 1..<kept { size += arguments[index].byteCount }
    var head = [UInt8](repeating: 0, count: size)
    unsafe head.withUnsafeMutableBufferPointer { out in
      unsafe arguments.bytes.withUnsafeBytes { raw in
        unsafe cyc_packed_encode_head(
          header(command, count, version),
          raw.baseAddress?.assumingMemoryBound(to: UInt8.self), list.storage.baseAddress! + 1,
          UInt32(kept - 1), out.baseAddress)
      }
    }
    var tail: [UInt8] = []
    for index in kept + 1..<list.count { tail += arguments[index].array }
    return (head, tail)
  }

  /// Packs the part of a command that concerns some of its keys.
  ///
  /// - Parameters:
  ///   - command: the command to split.
  ///   - arguments: the whole request.
  ///   - positions: the positions of keys in `arguments`. Each key is taken with the arguments up
  ///     to the next key (its value, for MSET).
  ///   - version: the protocol version of the reply.
  package static func part(
    _ command: Command, _ arguments: borrowing Arguments, positions: [Int], _ version: RESPVersion
  ) -> [UInt8] {
    if let options = command.optionsOfParts(arguments) {
      var words = [Array(String(positions.count).utf8)]
      for index in positions.flatMap({ [$0, $0 + 1] }) + options {
        words.append(arguments[index].array)
      }
      return pack(command, words, version)
    }
    let step = command.keys?.step ?? 1
    var selected: [cyc_resp_argument] = []
    selected.reserveCapacity(positions.count * step)
    for position in positions {
      for index in position..<position + step { selected.append(arguments.list[index]) }
    }
    return pack(command, arguments, selected, version)
  }

  /// Packs a request, which may be nested in the arguments of another.
  public static func pack(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion
  ) -> [UInt8] {
    var places: [cyc_resp_argument] = []
    places.reserveCapacity(arguments.count)
    for index in 1..<arguments.count { places.append(arguments.place(index)) }
    return pack(command, arguments, places, version)
  }

  /// A command with some of the arguments of a request.
  private static func pack(
    _ command: Command, _ arguments: borrowing Arguments, _ places: [cyc_resp_argument],
    _ version: RESPVersion
  ) -> [UInt8] {
    let count = UInt32(places.count)
    let size = unsafe cyc_packed_size(places, count)
    return unsafe [UInt8](unsafeUninitializedCapacity: size) { out, initialized in
      initialized = size
      unsafe arguments.bytes.withUnsafeBytes { raw in
        unsafe cyc_packed_encode(
          header(command, count, version),
          raw.baseAddress?.assumingMemoryBound(to: UInt8.self), places, out.baseAddress)
      }
    }
  }

  /// A command without arguments in packed form, such as DBSIZE for one shard.
  package static func bare(_ command: Command, _ version: RESPVersion) -> [UInt8] {
    var out = [UInt8](repeating: 0, count: CYC_PACKED_HEADER)
    unsafe cyc_packed_encode(header(command, 0, version), nil, nil, &out)
    return out
  }

  /// Packs a SCAN for one shard. `cursor` replaces the request's cursor; if it is `nil`, the
  /// request's stays, for the shard to validate. `next` is the cursor to return at the end of the
  /// shard; `nil` asks for all remaining keys at once.
  static func scan(
    _ command: Command, _ arguments: borrowing Arguments, from cursor: UInt64?, next: UInt64?,
    _ version: RESPVersion
  ) -> [UInt8] {
    var words: [[UInt8]] = []
    for index in 1..<arguments.count { words.append(arguments[index].array) }
    if let cursor { words[0] = Array(String(cursor).utf8) }
    words.append(next.map { Array(String($0).utf8) } ?? [])
    return pack(code: command.code, words, version)
  }

  /// Packs a command from separate arguments.
  static func pack(code: UInt16, _ words: [[UInt8]], _ version: RESPVersion) -> [UInt8] {
    var out = Reply()
    out.reserve(words.reduce(CYC_PACKED_HEADER) { $0 + MemoryLayout<UInt32>.size + $1.count })
    out.appendPackedHeader(code: code, count: words.count, version)
    for word in words { out.append(littleEndian: UInt32(word.count)) }
    for word in words { out.append(contentsOf: word) }
    return out.bytes
  }

  private static func header(
    _ command: Command, _ count: UInt32, _ version: RESPVersion
  ) -> cyc_packed {
    cyc_packed(
      code: command.code, flags: version == .v3 ? UInt8(CYC_PACKED_RESP3) : 0,
      count: count)
  }

  /// Marks a packed blocking command as a retry. It then treats keys of the wrong type as missing,
  /// whereas the first attempt fails on them.
  package static func noteWait(in packed: inout [UInt8]) {
    packed[Int(CYC_PACKED_FLAGS)] |= UInt8(CYC_PACKED_WAITED)
  }

  /// Marks a packed script as sent while memory was full, so that all replicas reject those of its
  /// commands that may allocate.
  package static func noteShortage(in packed: inout [UInt8]) {
    packed[Int(CYC_PACKED_FLAGS)] |= UInt8(CYC_PACKED_SHORT)
  }

  /// Stores the selected database in a packed command, for commands whose keys do not imply it.
  package static func note(database: Int, in packed: inout [UInt8]) {
    packed[Int(CYC_PACKED_FLAGS)] |= UInt8(database) << UInt8(CYC_PACKED_DATABASE_SHIFT)
  }

  /// The call inside a ``ScriptContext``; any other command itself.
  @_lifetime(copy bytes)
  @inline(__always)
  static func unwrapped(_ bytes: RawSpan) -> RawSpan {
    guard code(of: bytes) == scriptContextCode else { return bytes }
    let place = unsafe bytes.withUnsafeBytes {
      unsafe cyc_packed_argument($0.baseAddress?.assumingMemoryBound(to: UInt8.self), $0.count, 1)
    }
    return bytes.extracting(Int(place.offset)..<Int(place.offset) + Int(place.length))
  }

  /// What precedes the arguments of a packed command.
  struct Header {
    let code: UInt16
    let version: RESPVersion
    let hasWaited: Bool
    let isShortOfMemory: Bool
    let database: Int
  }

  /// Checks packed bytes and lists their arguments; `nil` when they are not a packed command.
  ///
  /// - Complexity: O(*n*) in the number of arguments.
  static func decode(_ bytes: RawSpan, into list: ArgumentList) -> Header? {
    var header = cyc_packed()
    let isValid = unsafe bytes.withUnsafeBytes { raw in
      let base = unsafe raw.baseAddress?.assumingMemoryBound(to: UInt8.self)
      guard unsafe cyc_packed_decode(base, raw.count, &header) else { return false }
      list.reserve(Int(header.count))
      unsafe cyc_packed_arguments(base, header, list.storage.baseAddress)
      list.count = Int(header.count)
      return true
    }
    guard isValid else { return nil }
    func has(_ flag: Int) -> Bool { Int(header.flags) & flag != 0 }
    return Header(
      code: header.code, version: has(CYC_PACKED_RESP3) ? .v3 : .v2,
      hasWaited: has(CYC_PACKED_WAITED), isShortOfMemory: has(CYC_PACKED_SHORT),
      database: Int(header.flags >> UInt8(CYC_PACKED_DATABASE_SHIFT)))
  }
}

extension Reply {
  /// Appends a packed command after its 32-bit size.
  ///
  /// - Parameter arguments: without the command's name.
  package mutating func append(
    sized command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion,
    database: Int = 0
  ) {
    let flags = (version == .v3 ? CYC_PACKED_RESP3 : 0) | database << CYC_PACKED_DATABASE_SHIFT
    let header = cyc_packed(code: command.code, flags: UInt8(flags), count: UInt32(arguments.count))
    let places = unsafe arguments.places
    let size = unsafe cyc_packed_size(places, header.count)
    unsafe append(byteCount: 4 + size) { out in
      unsafe out.storeBytes(of: UInt32(size).littleEndian, as: UInt32.self)
      unsafe arguments.bytes.withUnsafeBytes { raw in
        unsafe cyc_packed_encode(
          header, raw.baseAddress?.assumingMemoryBound(to: UInt8.self), places,
          (out + 4).assumingMemoryBound(to: UInt8.self))
      }
    }
  }

  /// Appends the header of a packed command. The lengths of its arguments follow, then their bytes.
  mutating func appendPackedHeader(
    code: UInt16, count: Int, _ version: RESPVersion, database: Int = 0
  ) {
    append(
      littleEndian: PackedCommand.header(code: code, count: count, version, database: database))
  }

  /// Appends a packed command in one step, perhaps with an empty first argument.
  ///
  /// - Parameter arguments: without the command's name.
  mutating func append(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion, database: Int,
    omittingFirst: Bool
  ) {
    let flags = (version == .v3 ? CYC_PACKED_RESP3 : 0) | database << CYC_PACKED_DATABASE_SHIFT
    let header = cyc_packed(code: command.code, flags: UInt8(flags), count: UInt32(arguments.count))
    unsafe withUnsafeTemporaryAllocation(of: cyc_resp_argument.self, capacity: arguments.count) {
      let places = $0.baseAddress!
      unsafe places.initialize(from: arguments.places, count: arguments.count)
      if omittingFirst { unsafe places[0].length = 0 }
      unsafe append(byteCount: cyc_packed_size(places, header.count)) { out in
        unsafe arguments.bytes.withUnsafeBytes { raw in
          unsafe cyc_packed_encode(
            header, raw.baseAddress?.assumingMemoryBound(to: UInt8.self), places,
            out.assumingMemoryBound(to: UInt8.self))
        }
      }
    }
  }

  /// Appends two integers in one step.
  mutating func append(littleEndian first: UInt64, _ second: UInt64) {
    unsafe Swift.withUnsafeBytes(of: (first.littleEndian, second.littleEndian)) {
      unsafe append($0.bytes)
    }
  }
}

extension PackedCommand {
  static let headerBytes = Int(CYC_PACKED_HEADER)

  static func header(code: UInt16, count: Int, _ version: RESPVersion, database: Int = 0) -> UInt64
  {
    let flags = (version == .v3 ? CYC_PACKED_RESP3 : 0) | database << CYC_PACKED_DATABASE_SHIFT
    return UInt64(code) | UInt64(flags) << 16 | UInt64(count) << 32
  }

  /// The write that raises a shard to a cluster version; idempotent. Submit it only when every
  /// replica supports that version. A `StoreServer` does so by itself.
  package static func upgrade(to version: ClusterVersion) -> [UInt8] {
    pack(code: upgradeCode, [Array(String(version.rawValue).utf8)], .v2)
  }

  static let scriptContextCode: UInt16 = 290
  static let subscribersCode: UInt16 = 291
  static let storeScriptCode: UInt16 = 292
}
