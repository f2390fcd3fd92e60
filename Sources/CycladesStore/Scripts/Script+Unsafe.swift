internal import CycladesReplication

#if Scripts
  internal import CCycladesRESP
  internal import CCycladesScript
  import Glibc

  /// Inspects scripts before they are sent to a shard.
  package enum Script {
    /// Whether this build can run scripts: it has the package trait `Scripts`.
    package static let isSupported = true

    /// Why the Lua that this build was linked with cannot be used; `nil` when it can.
    package static var runtimeFault: String? {
      unsafe cyc_script_check_runtime().map { unsafe String(cString: $0) }
    }

    /// The name by which EVALSHA knows a script, its SHA-1 in hexadecimal digits.
    package static func name(of source: RawSpan) -> String {
      unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(CYC_SCRIPT_NAME_BYTES)) {
        name in
        unsafe withBytes(source) { unsafe cyc_script_name($0, name.baseAddress) }
        return unsafe String(cString: name.baseAddress!)
      }
    }

    /// Why a script does not compile, in Redis' words; `nil` if it does.
    package static func compileError(in source: RawSpan) -> String? {
      unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(CYC_SCRIPT_ERROR_BYTES)) {
        error in
        let isFine = unsafe withBytes(source) {
          unsafe cyc_script_check($0, ClusterVersion.latest.rawValue, error.baseAddress)
        }
        return isFine ? nil : unsafe String(cString: error.baseAddress!)
      }
    }

    /// The functions that a library registers, sorted by name. `library` starts at the newline that
    /// ends its first line.
    ///
    /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badLibrary``.
    static func functions(
      of library: ArraySlice<UInt8>, version: ClusterVersion
    ) throws(StoreError) -> [FunctionLibrary.Function] {
      var functions: [FunctionLibrary.Function] = []
      let failure: String? = unsafe withUnsafeMutablePointer(to: &functions) { functions in
        unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(CYC_SCRIPT_ERROR_BYTES))
        { error in
          let isFine = unsafe withBytes(library.span.bytes) { bytes in
            unsafe cyc_script_read_library(
              bytes, version.rawValue, functions,
              { context, function in
                unsafe context!.assumingMemoryBound(to: [FunctionLibrary.Function].self).pointee
                  .append(
                    FunctionLibrary.Function(function!.pointee))
              }, error.baseAddress)
          }
          return isFine ? nil : unsafe String(cString: error.baseAddress!)
        }
      }
      if let failure { throw StoreError(.badLibrary, failure) }
      return functions.sorted { $0.name < $1.name }
    }

    private static func withBytes<Result>(
      _ source: RawSpan, _ body: (cyc_script_bytes) -> Result
    ) -> Result {
      unsafe source.withUnsafeBytes { unsafe body(cyc_script_bytes($0)) }
    }
  }

  extension cyc_script_bytes {
    fileprivate init(_ bytes: UnsafeRawBufferPointer) {
      unsafe self.init(
        start: bytes.baseAddress?.assumingMemoryBound(to: UInt8.self), length: bytes.count)
    }

    fileprivate var string: String {
      unsafe String(decoding: UnsafeBufferPointer(start: start, count: length), as: UTF8.self)
    }
  }

  extension FunctionLibrary.Function {
    fileprivate init(_ function: cyc_script_function) {
      unsafe name = function.name.string
      unsafe description = function.description.start == nil ? nil : function.description.string
      flags = []
      var bit: UInt32 = 0
      while let name = unsafe cyc_script_flag_name(bit) {
        if unsafe function.flags >> bit & 1 != 0 { unsafe flags.append(String(cString: name)) }
        bit += 1
      }
    }
  }

  extension Shard {
    /// EVAL script numkeys [key ...] [arg ...]
    ///
    /// - Parameters:
    ///   - onlyWithKeysGiven: whether the script is restricted to its declared keys, and may not
    ///     publish.
    ///   - mayPublish: whether the script may publish.
    mutating func evaluate(
      _ call: borrowing Invocation, onlyWithKeysGiven: Bool = false, mayPublish: Bool = true,
      _ reply: inout Reply
    ) {
      guard let stated = call[1].integer else { return reply.appendNotInteger() }
      guard stated <= call.count - 2 else {
        return reply.appendError("ERR Number of keys can't be greater than number of args")
      }
      guard stated >= 0 else { return reply.appendError("ERR Number of keys can't be negative") }
      let keyCount = Int(stated)
      var slots: Set<KeySlot> = []
      for index in 2..<2 + keyCount { slots.insert(KeySlot(call[index])) }
      let given = onlyWithKeysGiven ? Set((2..<2 + keyCount).map { call[$0].array }) : nil
      let random = table.digest ^ call.slot &* 0x9e37_79b9_7f4a_7c15
      let (version, limits) = (clusterVersion, nextScriptLimits)
      unsafe withUnsafeMutablePointer(to: &self) { shard in
        var calls = unsafe ScriptCalls(
          shard, call, slots, given, mayPublish: mayPublish && !onlyWithKeysGiven)
        unsafe withUnsafeMutablePointer(to: &calls) { calls in
          unsafe call.arguments.bytes.withUnsafeBytes { raw in
            let words = unsafe (0..<call.count).map { index in
              let place = call.arguments.place(index)
              // A script sees its keys without the database prefix.
              let isKey = index >= 2 && index < 2 + keyCount
              let marked = isKey ? call[index].byteCount - KeyName.own(call[index]).byteCount : 0
              let start = Int(place.offset) + marked
              return unsafe cyc_script_bytes(
                UnsafeRawBufferPointer(rebasing: raw[start..<start + Int(place.length) - marked]))
            }
            unsafe words.withUnsafeBufferPointer { words in
              var script = unsafe cyc_script()
              unsafe script.source = words[0]
              unsafe script.keys = words.baseAddress! + 2
              unsafe script.key_count = UInt32(keyCount)
              unsafe script.arguments = words.baseAddress! + 2 + keyCount
              unsafe script.argument_count = UInt32(words.count - 2 - keyCount)
              unsafe script.seed = random
              unsafe script.version = version.rawValue
              unsafe script.steps_max = limits.steps
              unsafe script.memory_max = limits.memoryBytes
              unsafe script.resp3 = call.version == .v3
              unsafe script.context = UnsafeMutableRawPointer(calls)
              unsafe script.call = { context, words, count, flags, answer in
                let calls = unsafe context!.assumingMemoryBound(to: ScriptCalls.self)
                unsafe calls.pointee.execute(
                  UnsafeBufferPointer(start: words, count: Int(count)), flags, answer)
              }
              var length = 0
              let result = unsafe cyc_script_run(&script, &length)
              unsafe shard.pointee.noteScript(steps: script.steps, isStopped: script.is_stopped)
              unsafe reply.append(RawSpan(_unsafeStart: result!, byteCount: length))
              unsafe free(result)
            }
          }
        }
      }
    }
  }

  /// Executes `redis.call` for one script.
  @unsafe private struct ScriptCalls {
    private let shard: UnsafeMutablePointer<Shard>
    private let time: Int64
    private let slot: UInt64
    private let isLogged: Bool
    /// A read-only script can be in the log too, for example within a transaction.
    private let mayWrite: Bool
    private let isShortOfMemory: Bool
    private let bytesMax: Int
    private let memoryBytes: Int
    /// The script may change it with SELECT.
    private var database: Int
    private var hasWritten = false
    /// The slots of the declared keys.
    private let slots: Set<KeySlot>
    /// The keys that the script may use; `nil` allows any key in `slots`.
    private let keys: Set<[UInt8]>?
    private let mayPublish: Bool
    private let list = ArgumentList()
    private var reply = Reply()

    /// The reply limit of one command before cluster version 3: more than a script's memory holds.
    private static let replyBytesMax = 64 << 20

    init(
      _ shard: UnsafeMutablePointer<Shard>, _ call: borrowing Invocation, _ slots: Set<KeySlot>,
      _ keys: Set<[UInt8]>?, mayPublish: Bool
    ) {
      unsafe self.shard = unsafe shard
      unsafe time = call.time
      unsafe slot = call.slot
      unsafe isLogged = call.isLogged
      unsafe mayWrite = call.isLogged && !call.command.isReadOnly
      unsafe isShortOfMemory = call.isShortOfMemory
      unsafe bytesMax = unsafe shard.pointee.bytesMax
      unsafe memoryBytes = unsafe shard.pointee.nextScriptLimits.memoryBytes
      unsafe database = call.database
      unsafe self.slots = slots
      unsafe self.keys = keys
      unsafe self.mayPublish = mayPublish
    }

    mutating func execute(
      _ words: UnsafeBufferPointer<cyc_script_bytes>, _ flags: UInt32, _ answer: OpaquePointer?
    ) {
      unsafe list.reserve(words.count + 1)
      var bytes: [UInt8] = []
      for index in words.indices {
        let word = unsafe UnsafeBufferPointer(start: words[index].start, count: words[index].length)
        unsafe list.storage[index] = cyc_resp_argument(
          offset: UInt32(bytes.count), length: UInt32(word.count))
        unsafe bytes.append(contentsOf: word)
      }
      unsafe list.count = words.count
      let command = unsafe Command.named(Arguments(bytes.rawSpan, list)[0])?
        .known(at: shard.pointee.clusterVersion)
      if let command, command.run != nil, unsafe database > 0 || command.crossesDatabases {
        let words = unsafe command.words(of: Arguments(bytes.rawSpan, list), in: database)
        bytes = []
        for (index, word) in words.enumerated() {
          unsafe list.storage[index] = cyc_resp_argument(
            offset: UInt32(bytes.count), length: UInt32(word.count))
          bytes += word
        }
      }
      if command?.scope == .scan {
        // An empty end-of-shard cursor; see ``Shard/scan(_:_:)``.
        unsafe list.storage[words.count] = cyc_resp_argument(offset: 0, length: 0)
        unsafe list.count += 1
      }
      unsafe reply.removeAll()
      unsafe executeWithinLimits(command, Arguments(bytes.rawSpan, list), flags, answer)
      unsafe reply.bytes.withUnsafeBufferPointer {
        unsafe cyc_script_answer_with(answer, $0.baseAddress, $0.count)
      }
    }

    /// Executes a command, and stops the script if that reaches a limit.
    private mutating func executeWithinLimits(
      _ command: Command?, _ arguments: borrowing Arguments, _ flags: UInt32,
      _ answer: OpaquePointer?
    ) {
      if let command, let error = unsafe shard.pointee.limitError(before: command, arguments) {
        return unsafe cyc_script_stop(answer, error)
      }
      let hadWritten = unsafe hasWritten
      unsafe execute(command, arguments, flags, answer)
      if let command,
        let error = unsafe shard.pointee.limitError(
          after: command, arguments, reply, hadWritten: hadWritten, memoryBytes: memoryBytes)
      {
        unsafe cyc_script_stop(answer, error)
      }
    }

    /// Executes a command and builds its reply. The script is charged the command's extra cost
    /// first, and the command does not run if the script cannot pay.
    private mutating func execute(
      _ command: Command?, _ arguments: borrowing Arguments, _ flags: UInt32,
      _ answer: OpaquePointer?
    ) {
      guard let command else {
        return unsafe reply.appendError("ERR Unknown Redis command called from script")
      }
      guard command.accepts(argumentCount: arguments.count) else {
        return unsafe reply.appendError(
          "ERR Wrong number of args calling Redis command from script")
      }
      let mayWrite = unsafe mayWrite && flags & UInt32(CYC_SCRIPT_ONLY_READS) == 0
      guard let run = command.run, command.isForScripts else {
        return unsafe executeBuiltIn(command, arguments, mayWrite: mayWrite, answer)
      }
      guard command.isReadOnly || mayWrite else {
        return unsafe reply.appendError(
          "ERR Write commands are not allowed from read-only scripts.")
      }
      guard !command.isBlocking || command.blockPosition(arguments) == nil else {
        return unsafe reply.appendError(
          "ERR \(command.name) command is not allowed with BLOCK option from scripts")
      }
      // A script that has written may finish: half a change is worse than a little more memory.
      let mayGrow = unsafe hasWritten || flags & UInt32(CYC_SCRIPT_ALLOWS_OOM) != 0
      unsafe shard.pointee.bytesMax = bytesMax + (mayGrow ? Shard.spareBytes : 0)
      if command.flags.contains(.denyOOM),
        unsafe isShortOfMemory && !mayGrow
          || !shard.pointee.hasRoom(for: arguments.bytes.byteCount)
      {
        return unsafe reply.appendOutOfMemory()
      }
      guard unsafe usesOnlyKeysGiven(command, arguments) else {
        return unsafe reply.append(.scriptKeyUndeclared, shard.pointee.clusterVersion)
      }
      guard unsafe command.keys != nil || shard.pointee.hasAllSlots else {
        return unsafe reply.append(
          .scriptNeedsAllShards(command: command.name), shard.pointee.clusterVersion)
      }
      guard
        !command.flags.contains(.denyOOM)
          || command.keyPositions(of: arguments).allSatisfy({
            arguments[$0].byteCount <= StoreShard.keyBytesMax
          })
      else {
        return unsafe reply.append(.keyTooLong, shard.pointee.clusterVersion)
      }
      guard unsafe admits(command, arguments) else {
        return unsafe reply.appendError(
          "ERR Script attempted to access a non local key in a cluster node")
      }
      let call = unsafe Invocation(
        command: command, arguments: arguments.dropFirst(1), time: time, slot: slot,
        version: flags & UInt32(CYC_SCRIPT_READS_RESP3) != 0 ? .v3 : .v2, isLogged: isLogged,
        database: database)
      guard unsafe cyc_script_pay(answer, shard.pointee.scriptSteps(for: call)) else { return }
      unsafe hasWritten = hasWritten || !command.isReadOnly
      // Without undo, a pop must leave its elements unless the script is sure to receive them.
      let start =
        if unsafe shard.pointee.checkpoint != nil {
          unsafe reply.limitNext(cyc_script_memory_left(answer) / 2)
        } else if command.isReadOnly {
          unsafe reply.limitNext(Self.replyBytesMax)
        } else {
          unsafe reply.limitNext(
            cyc_script_room(answer), elementBytes: Int(CYC_SCRIPT_ELEMENT_BYTES))
        }
      unsafe shard.pointee.notifyLookups(call)
      unsafe run(&shard.pointee, call, &reply)
      if unsafe reply.endLimit(start) {
        unsafe reply.append(.scriptReplyTooLong, shard.pointee.clusterVersion)
        // Charge for the reply that was built and discarded.
        _ = unsafe cyc_script_pay(answer, UInt64(Self.replyBytesMax / Shard.scriptStepBytes))
      }
    }

    /// Executes the commands that have no handler in the shard.
    private mutating func executeBuiltIn(
      _ command: Command, _ arguments: borrowing Arguments, mayWrite: Bool,
      _ answer: OpaquePointer?
    ) {
      switch command.name {
      case "time":
        unsafe reply.appendArray(2)
        unsafe reply.appendBulk(String(time / 1000))
        unsafe reply.appendBulk(String(time % 1000 * 1000))
      case "publish" where mayWrite, "spublish" where mayWrite:
        unsafe publish(command, arguments, answer)
      case "publish", "spublish":
        unsafe reply.appendError("ERR Write commands are not allowed from read-only scripts.")
      case "ping" where arguments.count == 1: unsafe reply.appendSimple("PONG")
      case "ping", "echo": unsafe reply.appendBulk(arguments[1])
      case "select": unsafe select(arguments)
      default: unsafe reply.appendError("ERR This Redis command is not allowed from script")
      }
    }

    /// Selects a database for the rest of the script.
    private mutating func select(_ arguments: borrowing Arguments) {
      guard let index = arguments.integer(1) else {
        return unsafe reply.appendError("ERR value is not an integer or out of range")
      }
      guard (0..<Int64(KeyName.databaseCount)).contains(index) else {
        return unsafe reply.appendError("ERR DB index is out of range")
      }
      unsafe database = Int(index)
      unsafe reply.appendOK()
    }

    /// Replies 0, because the number of subscribers differs between replicas.
    private mutating func publish(
      _ command: Command, _ arguments: borrowing Arguments, _ answer: OpaquePointer?
    ) {
      guard unsafe mayPublish else {
        return unsafe reply.append(.scriptMayNotPublish, shard.pointee.clusterVersion)
      }
      let message = Outbox.Message(
        isSharded: command.name == "spublish", channel: arguments[1].array,
        payload: arguments[2].array)
      // Messages stay in memory until the script ends.
      let steps = UInt64(message.channel.count + message.payload.count) / 4
      guard unsafe cyc_script_pay(answer, steps) else { return }
      unsafe shard.pointee.outbox?.append(message)
      unsafe reply.appendInteger(0)
    }

    private func usesOnlyKeysGiven(
      _ command: Command, _ arguments: borrowing Arguments
    ) -> Bool {
      guard let keys = unsafe keys else { return true }
      if command.keys == nil { return false }
      for position in command.keyPositions(of: arguments)
      where !keys.contains(arguments[position].array) { return false }
      return !command.looksAtOtherKeys(arguments)
    }

    /// Checks the keys of a command; returns false if the shard may not own one of them.
    private mutating func admits(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
      let hasAllSlots = unsafe shard.pointee.hasAllSlots
      let keys = command.keyPositions(of: arguments)
      for position in keys {
        let slot = KeySlot(arguments[position])
        guard unsafe hasAllSlots || slots.contains(slot) else { return false }
        // The migration has only recorded the script's declared keys.
        if !command.isReadOnly, let first = unsafe shard.pointee.changes?.firstSlot,
          slot.rawValue >= first
        {
          unsafe shard.pointee.changes?.note(arguments[position])
        }
      }
      return true
    }
  }
#else
  package enum Script {
    package static let isSupported = false
    package static var runtimeFault: String? { nil }
    package static func name(of source: RawSpan) -> String { "" }
    package static func compileError(in source: RawSpan) -> String? { nil }

    static func functions(
      of library: ArraySlice<UInt8>, version: ClusterVersion
    ) throws(StoreError) -> [FunctionLibrary.Function] {
      preconditionFailure(
        "the cluster has function libraries, but this node was built without the Scripts trait; "
          + "rebuild it with the trait")
    }
  }

  extension Shard {
    /// A server without the trait refuses scripts, so another node has sent this one.
    mutating func evaluate(
      _ call: borrowing Invocation, onlyWithKeysGiven: Bool = false, mayPublish: Bool = true,
      _ reply: inout Reply
    ) {
      precondition(
        !call.isLogged,
        "the log contains a script, but this node was built without the Scripts trait; "
          + "rebuild it with the trait")
      reply.appendError("ERR this node was built without the Scripts trait")
    }
  }
#endif
