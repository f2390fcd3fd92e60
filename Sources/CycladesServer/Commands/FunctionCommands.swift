import CycladesReplication
import CycladesStore

/// FUNCTION and its subcommands.
extension ServerCommands {
  /// The subcommands that change libraries, which reply once all nodes have the change. Returns `nil`
  /// for any other, after reading the cluster map if it shows the libraries.
  static func changeFunctions(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool?
  {
    let (subcommand, cluster) = (arguments.string(1).lowercased(), client.node.cluster)
    let isChange = Command.functionWrites.contains(subcommand)
    let needsMap = isChange ? cluster.map == nil : ["list", "dump", "stats"].contains(subcommand)
    if client.pausesForLookup(unless: !needsMap || cluster.rebalancer == nil, cluster.refreshMap) {
      return false
    }
    guard isChange else { return nil }
    let change: FunctionChange
    do throws(CommandError) {
      change = try FunctionChange(arguments)
    } catch {
      client.respond { $0.append(error, Command.named(arguments[0])!, arguments) }
      return true
    }
    guard client.node.scripts.libraries != nil else {
      client.respond { $0.appendError("ERR this node has no cluster map yet; try another node") }
      return true
    }
    let sequence = client.waitForTask()
    let before = client.node.scripts.libraries
    cluster.changeMap(change.command) { [weak client] outcome, answer in
      var reply = Reply()
      let isDone = outcome == .done && answer.first == UInt8(ascii: "+")
      if outcome != .done {
        Refusals.append(outcome, to: &reply)
      } else if isDone, let name = change.loadedName {
        reply.appendBulk(name)
      } else {
        reply.append(contentsOf: answer)
      }
      let complete: () -> Void = { [weak client, reply] in
        client?.completeBarrier(sequence) { $1.append(contentsOf: reply.bytes) }
      }
      // Applications load the same library again at each start.
      guard isDone, let node = client?.node, node.scripts.libraries != before else {
        return complete()
      }
      node.peerBarrier.awaitMaps(complete)
    }
    return true
  }

  /// FUNCTION LIST | STATS | DUMP | KILL | HELP
  static func function(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let subcommand = arguments.string(1).uppercased()
    let scripts = client.node.scripts
    switch subcommand {
    case "LIST":
      try list(scripts.loadedLibraries().all, arguments, client.session.version, &reply)
    case "STATS" where arguments.count == 2:
      stats(try scripts.loadedLibraries().all, client.session.version, &reply)
    case "DUMP" where arguments.count == 2:
      reply.appendBulk(try scripts.loadedLibraries().dump)
    case "KILL" where arguments.count == 2:
      throw .other("NOTBUSY No scripts in execution right now.")
    case "HELP" where arguments.count == 2:
      reply.appendHelp(functionHelp)
    case _ where Command.functionWrites.contains(subcommand.lowercased()):
      throw .other("ERR functions cannot be changed inside a transaction")
    default: throw .badSubcommand
    }
  }

  /// FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]
  private static func list(
    _ libraries: [FunctionLibrary], _ arguments: borrowing Arguments, _ version: RESPVersion,
    _ reply: inout Reply
  ) throws(CommandError) {
    var (pattern, hasCode, index) = (GlobPattern?.none, false, 2)
    while index < arguments.count {
      if !hasCode, arguments.equals(index, "WITHCODE") {
        hasCode = true
      } else if pattern == nil, arguments.equals(index, "LIBRARYNAME") {
        index += 1
        guard index < arguments.count else {
          throw .other("ERR library name argument was not given")
        }
        guard !GlobPattern.isTooLong(arguments[index]) else { throw .syntax }
        pattern = GlobPattern([UInt8](copying: arguments[index]))
      } else {
        throw .other("ERR Unknown argument \(arguments.string(index))")
      }
      index += 1
    }
    let shown = libraries.filter { library in
      pattern.map { $0.matches(library.name) } ?? true
    }
    reply.appendArray(shown.count)
    for library in shown {
      reply.appendMap(hasCode ? 4 : 3, version)
      reply.appendBulk("library_name")
      reply.appendBulk(library.name)
      reply.appendBulk("engine")
      reply.appendBulk("LUA")
      reply.appendBulk("functions")
      reply.appendArray(library.functions.count)
      for function in library.functions {
        reply.appendMap(3, version)
        reply.appendBulk("name")
        reply.appendBulk(function.name)
        reply.appendBulk("description")
        if let text = function.description {
          reply.appendBulk(text)
        } else {
          reply.appendNull(version)
        }
        reply.appendBulk("flags")
        reply.appendSet(function.flags.count, version)
        for flag in function.flags { reply.appendBulk(flag) }
      }
      guard hasCode else { continue }
      reply.appendBulk("library_code")
      reply.appendBulk(library.code)
    }
  }

  private static func stats(
    _ libraries: [FunctionLibrary], _ version: RESPVersion, _ reply: inout Reply
  ) {
    reply.appendMap(2, version)
    reply.appendBulk("running_script")
    reply.appendNull(version)
    reply.appendBulk("engines")
    reply.appendMap(1, version)
    reply.appendBulk("LUA")
    reply.appendMap(2, version)
    reply.appendBulk("libraries_count")
    reply.appendInteger(Int64(libraries.count))
    reply.appendBulk("functions_count")
    reply.appendInteger(Int64(libraries.reduce(0) { $0 + $1.functions.count }))
  }

  private static let functionHelp = [
    "FUNCTION <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "LOAD [REPLACE] <code>", "    Load a function library on all nodes, and return its name.",
    "DELETE <library>", "    Remove a library.",
    "FLUSH [ASYNC|SYNC]", "    Remove all libraries.",
    "LIST [LIBRARYNAME <pattern>] [WITHCODE]", "    Show the libraries with their functions.",
    "DUMP", "    Return all libraries serialized, for RESTORE.",
    "RESTORE <dump> [FLUSH|APPEND|REPLACE]", "    Add the libraries of a dump.",
    "STATS", "    Count libraries and functions.",
    "KILL", "    Has no effect: functions stop at their step limit.",
  ]
}

/// A change of the function libraries.
struct FunctionChange {
  /// The command for the cluster map.
  let command: [UInt8]
  /// The reply to FUNCTION LOAD.
  private(set) var loadedName: String?

  /// Parses FUNCTION LOAD, RESTORE, DELETE or FLUSH.
  init(_ arguments: borrowing Arguments) throws(CommandError) {
    let (subcommand, count) = (arguments.string(1).uppercased(), arguments.count)
    guard Script.isSupported else { throw .other(Refusals.withoutScripts) }
    let last = [UInt8](copying: arguments[count - 1])
    switch subcommand {
    case "LOAD" where count > 2:
      for index in 2..<count - 1 where !arguments.equals(index, "REPLACE") {
        throw .other("ERR Unknown option given: \(arguments.string(index))")
      }
      let library = try Self.checked { () throws(StoreError) in try FunctionLibrary(last) }
      command = ClusterMap.command(for: [library], count > 3 ? .replace : .append)
      loadedName = library.name
    case "RESTORE" where count == 3 || count == 4:
      let name = count == 3 ? "append" : arguments.string(3).lowercased()
      guard let policy = FunctionLibraries.RestorePolicy(rawValue: name) else {
        throw .other(
          "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
      }
      let dump = [UInt8](copying: arguments[2])
      let libraries = try Self.checked { () throws(StoreError) in
        try FunctionLibraries.libraries(in: dump)
      }
      command = ClusterMap.command(for: libraries, policy)
    case "DELETE" where count == 3:
      guard !last.contains(where: { $0 <= UInt8(ascii: " ") }) else {
        throw .other("ERR Library not found")
      }
      command = Array("functions delete ".utf8) + last
    case "FLUSH" where count == 2 || count == 3:
      guard count == 2 || arguments.equals(2, "SYNC") || arguments.equals(2, "ASYNC") else {
        throw .other("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
      }
      command = ClusterMap.command(for: [], .flush)
    case "FLUSH" where count > 3, "RESTORE" where count > 4:
      throw .other(
        "ERR unknown subcommand or wrong number of arguments for '\(subcommand.lowercased())'. "
          + "Try FUNCTION HELP.")
    default: throw .badSubcommand
    }
  }

  private static func checked<Value>(
    _ body: () throws(StoreError) -> Value
  ) throws(CommandError) -> Value {
    do { return try body() } catch { throw .other("ERR \(error)") }
  }
}
