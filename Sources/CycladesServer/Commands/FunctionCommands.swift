import CycladesReplication
import CycladesStore

/// FUNCTION, FCALL and FCALL_RO.
///
/// The libraries are in the cluster map, so that every node has them; the node that a client asks turns a call
/// into the script that it runs, which is all that shards see. A library that was replaced may be called for
/// another moment by clients of other nodes; one that is new is known everywhere at once.
extension ServerCommands {
  /// What changes the libraries, and is answered when the cluster has decided on it; `nil` for any other.
  static func changeFunctions(_ client: Client, _ arguments: borrowing Arguments) -> Bool? {
    guard FunctionChange.subcommands.contains(arguments.string(1).lowercased()) else { return nil }
    let change: FunctionChange
    do throws(Misuse) {
      change = try FunctionChange(arguments)
    } catch {
      client.answer { $0.append(error, Command.named(arguments[0])!, arguments) }
      return true
    }
    guard client.node.functions != nil else {
      client.answer { $0.appendError("ERR this node has no map of the cluster yet, ask another") }
      return true
    }
    let sequence = client.waitForOthers()
    client.node.changeMap(change.command) { [weak client] outcome, answer in
      client?.finish(sequence) { _, reply in
        if outcome != .done {
          Refusals.append(outcome, to: &reply)
        } else if answer.first == UInt8(ascii: "+"), let name = change.loadedName {
          reply.appendBulk(name)
        } else {
          reply.append(contentsOf: answer)
        }
      }
    }
    return true
  }

  /// FUNCTION LIST | STATS | DUMP | KILL | HELP
  static func function(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    let subcommand = arguments.string(1).uppercased()
    let libraries = client.node.functions?.all ?? []
    switch subcommand {
    case "LIST":
      try list(libraries, arguments, client.session.version, &reply)
    case "STATS" where arguments.count == 2:
      stats(libraries, client.session.version, &reply)
    case "DUMP" where arguments.count == 2:
      reply.appendBulk(FunctionLibraries.dump(of: libraries))
    case "KILL" where arguments.count == 2:
      throw .other("NOTBUSY No scripts in execution right now.")
    case "HELP" where arguments.count == 2:
      reply.appendHelp(functionHelp)
    case _ where FunctionChange.subcommands.contains(subcommand.lowercased()):
      throw .other("ERR functions are not changed inside a transaction")
    default: throw .badSubcommand
    }
  }

  /// FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]
  private static func list(
    _ libraries: [FunctionLibrary], _ arguments: borrowing Arguments, _ version: RESPVersion,
    _ reply: inout Reply
  ) throws(Misuse) {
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
    "LOAD [REPLACE] <code>", "    Keep a library of functions, on all nodes, and return its name.",
    "DELETE <library>", "    Remove a library.",
    "FLUSH [ASYNC|SYNC]", "    Remove all libraries.",
    "LIST [LIBRARYNAME <pattern>] [WITHCODE]", "    Show the libraries with their functions.",
    "DUMP", "    Return all libraries in one piece, for RESTORE.",
    "RESTORE <dump> [FLUSH|APPEND|REPLACE]", "    Add the libraries of a dump.",
    "STATS", "    Count libraries and functions.",
    "KILL", "    Does nothing: functions end by themselves.",
  ]

  static func callFunction(_ client: Client, _ arguments: borrowing Arguments) -> Bool {
    // A node without a map is a store by itself, and has no functions.
    let isKnown = client.node.functions.map { $0.find(arguments.string(1)) != nil } ?? true
    return !client.waitsForNews(unless: isKnown, client.node.refreshMap)
      && client.evaluateByName(arguments)
  }
}

/// A change of the libraries, as FUNCTION asks for it.
struct FunctionChange {
  static let subcommands: Set<String> = ["delete", "flush", "load", "restore"]

  /// For the cluster map.
  let command: [UInt8]
  /// What FUNCTION LOAD answers.
  private(set) var loadedName: String?

  /// Reads a command with one of these subcommands.
  init(_ arguments: borrowing Arguments) throws(Misuse) {
    let (subcommand, count) = (arguments.string(1).uppercased(), arguments.count)
    guard Script.areKnown else { throw .other(Refusals.withoutScripts) }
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
  ) throws(Misuse) -> Value {
    do { return try body() } catch { throw .other("ERR \(error)") }
  }
}

extension StoreNode {
  /// What this node knows of the cluster's functions; `nil` while it has no map of the cluster.
  var functions: FunctionLibraries? { rebalancer?.map?.functions }
}
