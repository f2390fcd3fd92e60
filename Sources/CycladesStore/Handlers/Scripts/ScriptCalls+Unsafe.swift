import CycladesPlanted

#if Scripts
  internal import CCycladesRESP
  internal import CCycladesScript
  internal import CycladesStateMachine

  /// Executes `redis.call` for one script.
  @unsafe struct ScriptCalls {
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
    private let slots: DeclaredSlots
    /// The keys that the script may use; `nil` allows any key in `slots`.
    private let keys: Set<[UInt8]>?
    private let mayPublish: Bool
    /// Whether the script has all commands of cluster version 3. Without a context, its user's ACL
    /// is unknown.
    private let hasAllCommands: Bool
    private let permissions: ScriptPermissions?
    /// The time at which the script began, in microseconds.
    private let startedAt: UInt64
    private let router: (any CallRouter)?
    private let pipelined: PipelinedScript?
    private let list: ArgumentList
    private var words = Reply()
    private var reply = Reply()

    /// The reply limit of one command before cluster version 3: more than a script's memory holds.
    private static let replyBytesMax = 64 << 20
    /// A wrong guess of the router may send a script into an endless loop.
    private static let guessingStepsMax: UInt64 = 20_000_000

    init(
      _ shard: UnsafeMutablePointer<Shard>, _ call: borrowing Invocation, _ slots: DeclaredSlots,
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
      let sentAt = unsafe shard.pointee.scripts.context?.sentAt
      unsafe hasAllCommands =
        unsafe sentAt != nil && shard.pointee.clusterVersion.has(.redis74Scripts)
      unsafe permissions = shard.pointee.scripts.context?.permissions
      unsafe startedAt = unsafe shard.pointee.scripts.clock.start(of: call, sentAt: sentAt ?? 0)
      unsafe router = shard.pointee.scope.router
      unsafe pipelined = shard.pointee.scope.pipelined
      unsafe list = shard.pointee.scripts.buffers.list
      unsafe swapBuffers()
    }

    /// Leaves the buffers to the shard's next script, unless they have grown large.
    mutating func returnBuffers() {
      if unsafe words.bytes.capacity + reply.bytes.capacity <= 64 << 10 { unsafe swapBuffers() }
    }

    private mutating func swapBuffers() {
      let buffers = unsafe shard.pointee.scripts.buffers
      unsafe swap(&words, &buffers.words)
      unsafe swap(&reply, &buffers.reply)
    }

    mutating func execute(
      _ words: UnsafeBufferPointer<cyc_script_bytes>, _ flags: UInt32, _ answer: OpaquePointer?
    ) {
      unsafe list.reserve(words.count + 1)
      unsafe self.words.removeAll()
      for index in words.indices {
        let word = unsafe words[index]
        unsafe list.storage[index] = cyc_resp_argument(
          offset: UInt32(self.words.byteCount), length: UInt32(word.length))
        unsafe self.words.append(RawSpan(_unsafeStart: word.start, byteCount: word.length))
      }
      var bytes = unsafe self.words.bytes
      unsafe list.count = words.count
      let command = unsafe Command.named(Arguments(bytes.rawSpan, list)[0])?
        .known(toScriptsAt: shard.pointee.clusterVersion)
      unsafe reply.removeAll()
      defer {
        unsafe reply.bytes.withUnsafeBufferPointer {
          unsafe cyc_script_answer_with(answer, $0.baseAddress, $0.count)
        }
      }
      guard unsafe authorize(command, Arguments(bytes.rawSpan, list), flags, answer) else { return }
      if let command, command.run != nil, unsafe database > 0 || command.crossesDatabases {
        let words = unsafe command.words(of: Arguments(bytes.rawSpan, list), in: database)
        bytes = []
        for (index, word) in words.enumerated() {
          unsafe list.storage[index] = cyc_resp_argument(
            offset: UInt32(bytes.count), length: UInt32(word.count))
          bytes += word
        }
      }
      if case .scan = command?.scope {
        // An empty end-of-shard cursor; see ``Shard/scan(_:_:)``.
        unsafe list.storage[words.count] = cyc_resp_argument(offset: 0, length: 0)
        unsafe list.count += 1
      }
      unsafe executeWithinLimits(command, Arguments(bytes.rawSpan, list), flags, answer)
    }

    /// Checks a command against the user's ACL; returns false after replying. That is all that
    /// `redis.acl_check_cmd` asks for.
    private mutating func authorize(
      _ command: Command?, _ arguments: borrowing Arguments, _ flags: UInt32,
      _ answer: OpaquePointer?
    ) -> Bool {
      var refusal: String?
      if let command, let permissions = unsafe permissions {
        guard unsafe cyc_script_pay(answer, UInt64(permissions.steps(for: command, arguments)))
        else { return false }
        refusal = permissions.refusal(of: command, arguments)
      }
      if flags & UInt32(CYC_SCRIPT_ONLY_CHECKS) == 0 {
        guard let refusal else { return true }
        unsafe reply.appendError("ERR ACL failure in script: \(refusal)")
      } else if command == nil {
        unsafe reply.appendError("ERR Invalid command passed to redis.acl_check_cmd()")
      } else {
        unsafe reply.appendInteger(refusal == nil ? 1 : 0)
      }
      return false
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
      let version: RESPVersion = flags & UInt32(CYC_SCRIPT_READS_RESP3) != 0 ? .v3 : .v2
      // A blocking command replies at once, as in a transaction.
      let isAllowed =
        unsafe command.isForScripts
        || hasAllCommands && (command.isBlocking || !command.flags.contains(.noScript))
      guard let run = command.run, isAllowed else {
        return unsafe executeBuiltIn(command, arguments, version, mayWrite: mayWrite, answer)
      }
      guard command.isReadOnly || mayWrite else {
        return unsafe reply.appendError(
          "ERR Write commands are not allowed from read-only scripts.")
      }
      guard unsafe !command.isBlocking || hasAllCommands || command.blockPosition(arguments) == nil
      else {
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
      if unsafe pipelined?.admits(command, arguments) == false,
        !planted("scriptLeavesItsKeys")
      {
        return unsafe cyc_script_stop(answer, PipelinedScript.refusal)
      }
      if !command.hasKeySpec, unsafe needsTransactionForKeyspace {
        unsafe shard.pointee.deferral = .needsKeys
        return unsafe cyc_script_stop(answer, "ERR the script needs all shards")
      }
      guard unsafe command.hasKeySpec || shard.pointee.hasAllSlots else {
        return unsafe reply.append(
          .scriptNeedsAllShards(command: command.name), shard.pointee.clusterVersion)
      }
      guard
        !command.flags.contains(.denyOOM) || arguments.bytes.byteCount <= StoreLimits.keyBytesMax
          || command.keyPositions(of: arguments).allSatisfy({
            arguments[$0].byteCount <= StoreLimits.keyBytesMax
          })
      else {
        return unsafe reply.append(.keyTooLong, shard.pointee.clusterVersion)
      }
      if let router = unsafe router {
        var packed = PackedCommand.pack(command, arguments, version)
        unsafe PackedCommand.note(database: database, in: &packed)
        unsafe hasWritten = hasWritten || !command.isReadOnly
        return unsafe take(router.reply(to: packed), answer)
      }
      guard unsafe pipelined != nil || admits(command, arguments) else {
        let error = "ERR Script attempted to access a non local key in a cluster node"
        unsafe reply.appendError(error)
        guard unsafe shard.pointee.deferral != nil else { return }
        return unsafe cyc_script_stop(
          answer, error + ": declare it in KEYS, or start the servers with --keep-together PATTERN."
        )
      }
      let call = unsafe Invocation(
        command: command, arguments: arguments.dropFirst(1), time: time, slot: slot,
        version: version, isLogged: isLogged, database: database)
      guard unsafe cyc_script_pay(answer, shard.pointee.scriptSteps(for: call)) else { return }
      unsafe hasWritten = hasWritten || !command.isReadOnly
      if !command.hasKeySpec, !command.isReadOnly { unsafe shard.pointee.restartMigration() }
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
      if let pipelined = unsafe pipelined {
        unsafe shard.pointee.scope.seed = pipelined.redo.nextSeed(for: command)
      }
      unsafe run(&shard.pointee, call, &reply)
      if let pipelined = unsafe pipelined, unsafe pipelined.redo.needs(command, reply: reply) {
        unsafe pipelined.redo.commands.append(
          sized: command, call.arguments, version, database: database)
      }
      if unsafe reply.endLimit(start) {
        unsafe reply.append(.scriptReplyTooLong, shard.pointee.clusterVersion)
        // Charge for the reply that was built and discarded.
        _ = unsafe cyc_script_pay(answer, UInt64(Self.replyBytesMax / Shard.scriptStepBytes))
      }
    }

    /// Whether a command on all keys needs other shards, or may meet a lock.
    private var needsTransactionForKeyspace: Bool {
      unsafe shard.pointee.clusterVersion.has(.interactiveTransactions)
        && (shard.pointee.hasAllSlots
          ? !shard.pointee.locks.isEmpty : shard.pointee.scripts.context?.isClusterPort == false)
    }

    /// Takes a reply of the router.
    private mutating func take(_ routed: [UInt8]?, _ answer: OpaquePointer?) {
      guard let routed else {
        return unsafe cyc_script_stop(answer, "ERR the script waits for replies")
      }
      if unsafe router?.isGuessing == true { unsafe cyc_script_cap(answer, Self.guessingStepsMax) }
      unsafe reply.append(contentsOf: routed)
    }

    /// Executes the commands that have no handler in the shard.
    private mutating func executeBuiltIn(
      _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion, mayWrite: Bool,
      _ answer: OpaquePointer?
    ) {
      if let router = unsafe router,
        unsafe command.name.hasSuffix("publish")
          ? mayWrite && mayPublish : hasAllCommands && ["info", "pubsub"].contains(command.name)
      {
        let words = (0..<arguments.count).map { arguments[$0].array }
        return unsafe take(router.reply(toBuiltIn: command, words, version), answer)
      }
      switch command.name {
      case "time":
        let (seconds, microseconds) = unsafe now(answer)
        unsafe reply.appendArray(2)
        unsafe reply.appendBulk(String(seconds))
        unsafe reply.appendBulk(String(microseconds))
      case "publish" where mayWrite, "spublish" where mayWrite:
        unsafe publish(command, arguments, answer)
      case "publish", "spublish":
        unsafe reply.appendError("ERR Write commands are not allowed from read-only scripts.")
      case "ping" where arguments.count == 1: unsafe reply.appendSimple("PONG")
      case "ping", "echo": unsafe reply.appendBulk(arguments[1])
      case "select": unsafe select(arguments)
      default:
        let pay = { (steps: Int) in unsafe cyc_script_pay(answer, UInt64(steps)) }
        let shard = unsafe shard
        if unsafe hasAllCommands,
          unsafe shard.pointee.introspect(command, arguments, version, &reply, pay: pay)
        {
          return
        }
        unsafe reply.appendError("ERR This Redis command is not allowed from script")
      }
    }

    private func now(_ answer: OpaquePointer?) -> (seconds: Int64, microseconds: Int64) {
      guard unsafe shard.pointee.clusterVersion.has(.redis74Scripts) else {
        return unsafe (time / 1000, time % 1000 * 1000)
      }
      // Steps depend on the router's guesses, and every run must see the same times.
      let now = unsafe shard.pointee.scripts.clock.next(
        atLeast: router?.startTime() ?? startedAt + cyc_script_microseconds(answer),
        isLogged: isLogged)
      return (Int64(now / 1_000_000), Int64(now % 1_000_000))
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

    /// Without the counts of a context it replies 0, because replicas know different subscribers.
    private mutating func publish(
      _ command: Command, _ arguments: borrowing Arguments, _ answer: OpaquePointer?
    ) {
      guard unsafe mayPublish else {
        return unsafe reply.append(.scriptMayNotPublish, shard.pointee.clusterVersion)
      }
      if unsafe pipelined != nil { return unsafe cyc_script_stop(answer, PipelinedScript.refusal) }
      let message = Outbox.Message(
        isSharded: command.name == "spublish", channel: arguments[1].array,
        payload: arguments[2].array)
      // Messages stay in memory until the script ends.
      let steps = UInt64(message.channel.count + message.payload.count) / 4
      guard unsafe cyc_script_pay(answer, steps) else { return }
      unsafe shard.pointee.outbox?.append(message)
      let count = unsafe shard.pointee.receiverCount(of: message) {
        unsafe cyc_script_pay(answer, UInt64($0))
      }
      unsafe reply.appendInteger(Int64(count))
    }

    private func usesOnlyKeysGiven(
      _ command: Command, _ arguments: borrowing Arguments
    ) -> Bool {
      guard let keys = unsafe keys else { return true }
      if !command.hasKeySpec { return false }
      for position in command.keyPositions(of: arguments)
      where !keys.contains(arguments[position].array) { return false }
      return !command.looksAtOtherKeys(arguments)
    }

    /// Checks the keys of a command; returns false if one is locked, or the shard may not own it.
    ///
    /// From cluster version 5 the script is then undone and deferred: the client's node knows whose the
    /// key is. On the cluster port, a key outside the declared slots is only an error, as in Redis.
    private mutating func admits(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
      let shard = unsafe shard
      let hasAllSlots = unsafe shard.pointee.hasAllSlots
      if let meter = unsafe shard.pointee.observers.meter {
        for position in command.keyPositions(of: arguments) {
          let slot = unsafe shard.pointee.ownership.slot(of: arguments[position])
          if unsafe !slots.contains(slot) && (slot.rawValue > 0 || !slots.isEmpty) {
            meter.hasSeenUndeclaredKeys = true
          }
        }
      }
      if hasAllSlots, unsafe shard.pointee.isUndisturbed { return true }
      let isOneKeyspace =
        unsafe shard.pointee.clusterVersion.has(.transactions)
        && shard.pointee.scripts.context?.isClusterPort == false
        || !shard.pointee.scope.borrowed.isEmpty
      // Only a transaction can fetch the keys that the patterns of SORT name.
      if isOneKeyspace, !hasAllSlots, unsafe shard.pointee.scope.slots == nil,
        command.looksAtOtherKeys(arguments)
      {
        unsafe shard.pointee.deferral = .needsKeys
        return false
      }
      for position in command.keyPositions(of: arguments) {
        let (key, isWrite) = (arguments[position], !command.isReadOnly)
        guard
          unsafe isOneKeyspace || hasAllSlots
            || slots.contains(shard.pointee.ownership.slot(of: key))
        else { return false }
        // A borrowed key cannot be returned under the name of another database.
        let isStranded =
          unsafe command.crossesDatabases && command.name == "move"
          && shard.pointee.scope.borrowed.contains(key.array)
        guard !isStranded, unsafe shard.pointee.mayUse(key, isWrite: isWrite, declared: slots)
        else {
          unsafe shard.pointee.deferral = .needsKeys
          return false
        }
        // The migration has only recorded the script's declared keys.
        if isWrite { unsafe shard.pointee.noteChange(of: key) }
      }
      return true
    }
  }

  extension Command {
    /// The highest code of the builds before cluster version 3.
    private static let lastVersion2Code: UInt16 = 278

    /// As ``known(at:)``. A script also tells a server command that older builds lack from one that
    /// it may not call.
    fileprivate func known(toScriptsAt version: ClusterVersion) -> Command? {
      !version.has(.redis74Scripts) && code > Self.lastVersion2Code ? nil : known(at: version)
    }
  }
#endif
