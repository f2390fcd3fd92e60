import CycladesReplication
import CycladesStore

extension ServerCommands {
  /// SCRIPT LOAD | EXISTS | FLUSH | KILL | HELP
  static func script(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    guard Script.areKnown else { throw .other(Refusals.withoutScripts) }
    let count = arguments.count
    if arguments.equals(1, "LOAD") {
      guard count == 3 else { throw .badSubcommand }
      if let flaw = flaw(ofScript: arguments[2]) ?? Script.flaw(in: arguments[2]) {
        throw .other(flaw)
      }
      reply.appendBulk(client.node.scripts.note(arguments[2]).name)
    } else if arguments.equals(1, "EXISTS") {
      guard count > 2 else { throw .badSubcommand }
      reply.appendArray(count - 2)
      for index in 2..<count {
        reply.appendInteger(client.node.scripts[arguments.string(index)] == nil ? 0 : 1)
      }
    } else if arguments.equals(1, "FLUSH") {
      let hasMode = count == 3 && (arguments.equals(2, "SYNC") || arguments.equals(2, "ASYNC"))
      guard count == 2 || hasMode else {
        throw .other("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
      }
      client.node.forgetScripts()
      reply.appendOK()
    } else if arguments.equals(1, "KILL") {
      guard count == 2 else { throw .badSubcommand }
      // Replicas end a script by themselves, all at the same instruction.
      throw .other("NOTBUSY No scripts in execution right now.")
    } else if arguments.equals(1, "HELP"), count == 2 {
      reply.appendHelp(scriptHelp)
    } else {
      throw .badSubcommand
    }
  }

  private static let scriptHelp = [
    "SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "LOAD <script>", "    Remember a script without running it, and return its name.",
    "EXISTS <sha1> [<sha1> ...]", "    Return which scripts are known.",
    "FLUSH [ASYNC|SYNC]", "    Forget all scripts.",
    "KILL", "    Does nothing: scripts end by themselves.",
  ]

  /// Why a script cannot be taken, whatever is in it: to compile a long one may take minutes, on all replicas.
  static func flaw(ofScript text: RawSpan) -> String? {
    if !Script.areKnown { return Refusals.withoutScripts }
    return text.byteCount > 256 << 10 ? "ERR a script may have 256 KiB, and this one has more" : nil
  }

  static func evaluateByName(_ client: Client, _ arguments: borrowing Arguments) -> Bool {
    !client.waitsForScript(arguments) && client.evaluateByName(arguments)
  }

  /// SCRIPT EXISTS, while other nodes are asked.
  static func findScripts(_ client: Client, _ arguments: borrowing Arguments) -> Bool? {
    guard arguments.equals(1, "EXISTS") else { return nil }
    return client.waitsForScripts(arguments, named: 2..<max(arguments.count, 2)) ? false : nil
  }
}

extension Client {
  /// EVALSHA, FCALL and their siblings, as far as this node knows what they name.
  func evaluateByName(_ arguments: borrowing Arguments) -> Bool {
    withText(of: arguments) { routeToKeys($0, $1) } ?? true
  }

  /// EVAL, EVAL_RO: the script runs where its keys are; false when it must wait.
  func evaluate(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    if let flaw = ServerCommands.flaw(ofScript: arguments[1]) {
      answer { $0.appendError(flaw) }
      return true
    }
    node.noteScript(arguments[1])
    return routeToKeys(command, arguments)
  }

  /// Whether a script can be part of a transaction as it is given. One that is called by its name is queued by
  /// its text instead; of others the client is told why not.
  func mayQueueScript(
    _ command: Command, _ arguments: borrowing Arguments, _ request: RawSpan
  ) -> Bool {
    if command.scope == .server {
      _ = withText(of: arguments) {
        queue($0, $1, request)
        return true
      }
      return false
    }
    if let flaw = ServerCommands.flaw(ofScript: arguments[1]) {
      transaction.doom()
      answer { $0.appendError(flaw) }
      return false
    }
    if node.memory.isShort { return rejectForRoom() }
    // What follows in the transaction may call it by its name.
    node.noteScript(arguments[1])
    return true
  }

  /// Passes on a call of a script or a function by name as one by text; `nil` when there is none of that name,
  /// which the client was told.
  func withText(
    of arguments: borrowing Arguments, _ body: (Command, borrowing Arguments) -> Bool
  ) -> Bool? {
    let (text, onlyReads): ([UInt8], Bool)
    do throws(Misuse) {
      (text, onlyReads) = try self.text(of: arguments)
    } catch {
      transaction.doom()
      answer { $0.append(error, Command.named(arguments[0])!, arguments) }
      return nil
    }
    var request = Reply()
    request.appendArray(arguments.count)
    request.appendBulk(onlyReads ? "EVAL_RO" : "EVAL")
    request.appendBulk(text)
    for index in 2..<arguments.count { request.appendBulk(arguments[index]) }
    let bytes = request.bytes
    guard case .request = node.queuedParser.parse(bytes.rawSpan) else {
      answer { $0.appendError("ERR the script and its arguments are larger than a request may be") }
      return nil
    }
    let whole = node.queuedParser.arguments(of: bytes.rawSpan)
    return body(asPermitted(Command.named(whole[0])!), whole)
  }

  /// What EVALSHA, FCALL and their siblings run, and whether it may only read.
  func text(of arguments: borrowing Arguments) throws(Misuse) -> ([UInt8], Bool) {
    let onlyReads = arguments.equals(0, "EVALSHA_RO") || arguments.equals(0, "FCALL_RO")
    guard arguments.equals(0, "FCALL") || arguments.equals(0, "FCALL_RO") else {
      guard let text = node.scripts[arguments.string(1)] else {
        throw .other("NOSCRIPT No matching script. Please use EVAL.")
      }
      return (text, onlyReads)
    }
    guard let (library, function) = node.functions?.find(arguments.string(1)) else {
      throw .other("ERR Function not found")
    }
    guard arguments.integer(2) != nil else { throw .other("ERR Bad number of keys provided") }
    guard function.onlyReads || !onlyReads else {
      throw .other("ERR Can not execute a script with write flag using *_ro command.")
    }
    return (library.script(calling: function), function.onlyReads)
  }
}
