internal import CycladesStateMachine

/// DUMP and RESTORE: one key's value in Redis' RDB encoding.
///
/// ```
/// u8 type | value | u16 format | u64 CRC-64 of all before
/// ```
extension Shard {
  mutating func dump(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let entry = table.find(call[0]) else { return reply.appendNull(call.version) }
    if !clusterVersion.has(.redis74Streams), ValueKind(stored: entry.kind) == .stream {
      return reply.append(.streamNotDumpable, clusterVersion)
    }
    var writer = DumpWriter()
    writer.append(entry, at: table.sums.time)
    reply.appendBulk(writer.finished())
  }

  mutating func restore(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let options = RestoreOptions(call, &reply) else { return }
    guard options.replaces || !table.contains(call[0]) else {
      return reply.appendError("BUSYKEY Target key name already exists.")
    }
    guard let ttl = call[1].integer else { return reply.appendNotInteger() }
    guard ttl >= 0 else { return reply.appendError("ERR Invalid TTL value, must be >= 0") }
    let payload = call[2].array
    guard RedisDump.isValid(payload) else {
      return reply.appendError("ERR DUMP payload version or checksum are wrong")
    }
    let key = call[0].array
    let room = max(room, Self.smallBytes)
    let commands: [[[UInt8]]]
    do {
      commands = try RedisDump.commands(
        of: payload, key, growingBy: min(room, StoreLimits.largestValueByteCount),
        version: clusterVersion)
    } catch {
      let kind = (error as? DumpReader.Damage)?.kind
      if kind == .tooLarge, room < StoreLimits.largestValueByteCount {
        return reply.appendOutOfMemory()
      }
      return reply.appendError("ERR Bad data format")
    }
    let (sum, isLate) = ttl.addingReportingOverflow(options.isAbsolute ? 0 : call.time)
    let deadline = ttl == 0 ? nil : isLate ? Int64.max : sum
    if let deadline, deadline <= call.time {
      if table.remove(call[0]) { notify(.generic, "del", call[0]) }
      return reply.appendOK()
    }
    // Build the key in a scratch table, so that the old value survives if the new one is rejected.
    var made = Table(seed: 0)
    swap(&table, &made)
    let refusal = make(by: commands, time: call.time, slot: call.slot, isLogged: call.isLogged)
    swap(&table, &made)
    if let refusal { return reply.append(contentsOf: refusal) }
    guard table.copy(call[0], from: made) else {
      // All fields of the hash have expired.
      if table.remove(call[0]) { notify(.generic, "del", call[0]) }
      return reply.appendOK()
    }
    if let deadline { table.setDeadline(call[0], UInt64(deadline)) }
    notify(.generic, "restore", call[0])
    signalReady(call[0])
    reply.appendOK()
  }
}

/// The options of RESTORE. IDLETIME and FREQ are validated and ignored.
private struct RestoreOptions {
  var replaces = false
  var isAbsolute = false

  /// Reads the options; `nil` after replying with an error.
  init?(_ call: borrowing Invocation, _ reply: inout Reply) {
    var (idle, frequency) = (Int64?.none, Int64?.none)
    var index = 3
    while index < call.count {
      let hasValue = index + 1 < call.count
      if call.arguments.equals(index, "REPLACE") {
        replaces = true
      } else if call.arguments.equals(index, "ABSTTL") {
        isAbsolute = true
      } else if hasValue, frequency == nil, call.arguments.equals(index, "IDLETIME") {
        index += 1
        idle = call.integer(
          at: index, in: 0...Int64.max, or: "ERR Invalid IDLETIME value, must be >= 0", &reply)
        if idle == nil { return nil }
      } else if hasValue, idle == nil, call.arguments.equals(index, "FREQ") {
        index += 1
        frequency = call.integer(
          at: index, in: 0...255, or: "ERR Invalid FREQ value, must be >= 0 and <= 255", &reply)
        if frequency == nil { return nil }
      } else {
        reply.appendSyntaxError()
        return nil
      }
      index += 1
    }
  }
}

/// The format of FUNCTION DUMP: `0xf5 | string` for each library, then the trailer of every DUMP
/// payload.
extension FunctionLibraries {
  package var dump: [UInt8] { Self.dump(of: all) }

  package static func dump(of libraries: [FunctionLibrary]) -> [UInt8] {
    dump(ofCodes: libraries.map(\.code))
  }

  package static func dump(ofCodes codes: [[UInt8]]) -> [UInt8] {
    var writer = DumpWriter()
    for code in codes { writer.append(function: code) }
    return writer.finished()
  }

  /// Reads and loads what `dump` wrote.
  ///
  /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badLibrary``, in Redis' words.
  package static func libraries(
    in dump: [UInt8], version: ClusterVersion = .latest
  ) throws(StoreError) -> [FunctionLibrary] {
    let codes = try codes(in: dump)
    try check(codes)
    var libraries: [FunctionLibrary] = []
    for code in codes { libraries.append(try FunctionLibrary(code, version: version)) }
    return libraries
  }

  /// The source code of each library in a reply to FUNCTION DUMP.
  package static func codes(in dump: [UInt8]) throws(StoreError) -> [[UInt8]] {
    guard RedisDump.isValid(dump) else {
      throw StoreError(.badLibrary, "DUMP payload version or checksum are wrong")
    }
    var (codes, reader) = ([[UInt8]](), DumpReader(Array(dump.dropLast(10))))
    while reader.offset < dump.count - 10 {
      guard (try? reader.byte()) == 0xf5, let code = try? reader.string() else {
        throw StoreError(.badLibrary, "given type is not a function")
      }
      codes.append(code)
    }
    return codes
  }
}
