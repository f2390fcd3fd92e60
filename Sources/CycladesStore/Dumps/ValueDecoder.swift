internal import CycladesStateMachine

/// Decodes the values of a dump or of a `DUMP` payload into the commands that recreate them.
///
/// It reads every encoding that Redis has written since 2.6 for strings, lists, sets, hashes,
/// sorted sets and streams, and verifies each length and count in them.
struct ValueDecoder {
  var reader: DumpReader
  /// Redis and Valkey give the type numbers from 22 on different meanings.
  var isValkey = false
  /// Hash fields that expired by this time, in milliseconds since 1970, are dropped.
  var now: UInt64 = 0
  /// The cluster version for which commands are made.
  var version = ClusterVersion.latest
  /// Whether hash fields may have a TTL.
  var keepsFieldTTLs: Bool { version.has(.fieldTTLs) }
  /// Metadata that was skipped because Cyclades has no use for it.
  var leftOut: Set<String> = []
  /// Why the value that was decoded last cannot be stored, as a predicate of "the key".
  private(set) var unsupported: String?
  /// The memory left for elements: a few compressed bytes can stand for millions of them.
  private var elementBytesMax = Int.max
  /// The least memory that an element takes in addition to its bytes.
  private static let elementBytes = 32

  init(_ reader: DumpReader) { self.reader = reader }

  /// Limits the memory for decoding a payload of `size` bytes to about `bytesMax` more than that.
  mutating func limitGrowth(to bytesMax: Int, size: Int) {
    reader.unpackedMax = min(bytesMax, StoreLimits.largestValueByteCount / 2)
    elementBytesMax = bytesMax + Self.elementBytes * size
  }

  /// Accounts for elements, and for bytes that several of them share in the dump.
  mutating func count(elements: Int = 0, bytes: Int = 0) throws {
    elementBytesMax -= elements * Self.elementBytes + bytes
    if elementBytesMax < 0 { throw reader.damage("there are too many elements", .tooLarge) }
  }

  /// Notes that the current value cannot be stored. Decoding goes on, so that the next key is
  /// found.
  mutating func markUnsupported(_ reason: String) throws {
    if reader.isLegacy { throw reader.damage("the value \(reason)") }
    unsupported = reason
  }

  /// The commands for the next value; none if it is an empty collection or ``unsupported``.
  mutating func commands(
    _ type: UInt8, _ name: [UInt8], _ deadline: UInt64?
  ) throws -> [[[UInt8]]] {
    unsupported = nil
    let commands = try decode(type, name, deadline)
    return unsupported == nil ? commands : []
  }

  private mutating func decode(
    _ type: UInt8, _ name: [UInt8], _ deadline: UInt64?
  ) throws -> [[[UInt8]]] {
    if reader.isLegacy, [7, 22, 24, 25].contains(type) { throw unknown(type) }
    let command: String
    let elements: [[UInt8]]
    switch type {
    case 0:
      let value = try reader.string()
      return KeyCommands.string(name, value.rawSpan, expiringAt: deadline)
    case 7:
      let module = try skipModuleData()
      try markUnsupported("has the module type \(module)")
      return []
    case 15, 19, 21, 26, 27:
      return try stream(name, form: type) + KeyCommands.expiry(name, at: deadline)
    case 1: (command, elements) = ("RPUSH", try strings(1))
    case 10: (command, elements) = ("RPUSH", try packed(PackedList.ziplist))
    case 14, 18: (command, elements) = ("RPUSH", try quicklist(hasContainers: type == 18))
    case 2: (command, elements) = ("SADD", try strings(1))
    case 11: (command, elements) = ("SADD", try packed(PackedList.integers))
    case 20: (command, elements) = ("SADD", try packed(PackedList.listpack))
    case 3, 5: (command, elements) = ("ZADD", try scored(asString: type == 3))
    case 12: (command, elements) = ("ZADD", try packed(PackedList.ziplist))
    case 17: (command, elements) = ("ZADD", try packed(PackedList.listpack))
    case 4: (command, elements) = ("HSET", try strings(2))
    case 13: (command, elements) = ("HSET", try packed(PackedList.ziplist))
    case 16: (command, elements) = ("HSET", try packed(PackedList.listpack))
    case 22...25: return try hash(name, try timedFields(type), deadline)
    default: throw unknown(type)
    }
    return elements.isEmpty
      ? [] : try collection(command, name, elements).finished(expiringAt: deadline)
  }

  private mutating func hash(
    _ name: [UInt8], _ fields: TimedFields, _ deadline: UInt64?
  ) throws -> [[[UInt8]]] {
    if fields.pairs.isEmpty { return [] }
    var commands = try collection("HSET", name, fields.pairs)
    for case (let index, let expiry?) in fields.deadlines.enumerated() {
      commands.expire(fields.pairs[2 * index], at: expiry)
    }
    return commands.finished(expiringAt: deadline)
  }

  func unknown(_ type: UInt8) -> DumpReader.Damage {
    DumpReader.Damage(description: "RDB type \(type) is not supported", kind: .unsupported)
  }

  private func collection(
    _ command: String, _ name: [UInt8], _ elements: [[UInt8]]
  ) throws -> KeyCommands {
    let width = command == "ZADD" || command == "HSET" ? 2 : 1
    guard elements.count.isMultiple(of: width) else {
      throw reader.damage("a field or member has no value")
    }
    let starts = stride(from: 0, to: elements.count, by: width)
    try reader.verify(
      command == "RPUSH" || Set(starts.lazy.map { elements[$0] }).count == elements.count / width,
      "a field or member occurs twice")
    var commands = KeyCommands(command, name)
    for index in starts {
      switch command {
      // A dump has the member first.
      case "ZADD": commands.add(elements[index + 1], elements[index])
      case "HSET": commands.add(elements[index], elements[index + 1])
      default: commands.add(elements[index])
      }
    }
    return commands
  }

  /// Reads a string that holds a whole collection.
  mutating func packed(_ decode: ([UInt8], Bool) throws -> [[UInt8]]) throws -> [[UInt8]] {
    try decode(try reader.string(), reader.isLegacy)
  }

  private mutating func strings(_ perElement: Int) throws -> [[UInt8]] {
    var strings: [[UInt8]] = []
    for _ in 0..<(try reader.length()) {
      for _ in 0..<perElement { strings.append(try reader.string()) }
    }
    return strings
  }

  /// Members with their scores, each as a string (`u8 length | digits`) or as the bits of a double.
  private mutating func scored(asString: Bool) throws -> [[UInt8]] {
    var strings: [[UInt8]] = []
    for _ in 0..<(try reader.length()) {
      strings.append(try reader.string())
      if asString {
        let length = try reader.byte()
        switch length {
        case 255: strings.append(Array("-inf".utf8))
        case 254: strings.append(Array("inf".utf8))
        case 253: throw reader.damage("a score is NaN")
        default: strings.append(try reader.bytes(Int(length)))
        }
      } else {
        let score = Double(bitPattern: try reader.littleEndian())
        guard !score.isNaN else { throw reader.damage("a score is NaN") }
        strings.append(Array(String(score).utf8))
      }
    }
    return strings
  }

  /// A list of nodes: ziplists, or since Redis 7.0 each a container, 1 for one large element and 2
  /// for a listpack.
  private mutating func quicklist(hasContainers: Bool) throws -> [[UInt8]] {
    var elements: [[UInt8]] = []
    for _ in 0..<(try reader.length()) {
      let (container, before) = (hasContainers ? try reader.length() : 0, elements.count)
      try reader.verify(
        !hasContainers || container == 1 || container == 2,
        "a quicklist node has the unknown container \(container)")
      switch container {
      case 0: elements += try packed(PackedList.ziplist)
      case 1: elements.append(try reader.string())
      default: elements += try packed(PackedList.listpack)
      }
      try count(elements: elements.count - before)
    }
    return elements
  }

  // MARK: Modules

  /// Skips `module ID | { opcode | value } ... | 0`, and returns the name of the module's type.
  mutating func skipModuleData() throws -> String {
    let id = try reader.number()
    while case let opcode = try reader.number(), opcode != 0 {
      switch opcode {
      case 1, 2: _ = try reader.number()
      case 3: _ = try reader.bytes(4)
      case 4: _ = try reader.bytes(8)
      case 5: _ = try reader.string()
      default: throw reader.damage("module data has the unknown opcode \(opcode)")
      }
    }
    // Nine characters of six bits, followed by ten bits of version.
    let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")
    let shifts: StrideThrough<Int> = stride(from: 58, through: 10, by: -6)
    return String(shifts.map { alphabet[Int((id >> $0) & 63)] })
  }
}
