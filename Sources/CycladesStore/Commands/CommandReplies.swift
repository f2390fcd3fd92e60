package import CycladesStateMachine

/// The replies of COMMAND and its subcommands, made from ``Command/all``.
package enum CommandReplies {
  /// Appends the reply to a COMMAND request; `arguments` is the request, its name first.
  package static func append(
    _ arguments: borrowing Arguments, _ version: RESPVersion, to reply: inout Reply
  ) {
    append(arguments, version, among: Command.all, to: &reply)
  }

  /// The same for a server that has only some of the commands.
  package static func append(
    _ arguments: borrowing Arguments, _ version: RESPVersion, among all: [Command],
    to reply: inout Reply
  ) {
    guard arguments.count > 1 else { return appendInfo(all, version, &reply) }
    let count = arguments.count
    if arguments.equals(1, "COUNT") {
      guard count == 2 else { return appendWrongArity("count", &reply) }
      reply.appendInteger(Int64(all.count))
    } else if arguments.equals(1, "INFO") {
      guard count > 2 else { return appendInfo(all, version, &reply) }
      reply.appendArray(count - 2)
      for index in 2..<count {
        if let command = Command.named(arguments[index]), all.contains(where: { $0 === command }) {
          appendInfo(command, version, &reply)
        } else {
          reply.appendNull(version)
        }
      }
    } else if arguments.equals(1, "DOCS") {
      appendDocumentation(arguments, all, version, &reply)
    } else if arguments.equals(1, "LIST") {
      appendList(arguments, all, version, &reply)
    } else if arguments.equals(1, "GETKEYS") || arguments.equals(1, "GETKEYSANDFLAGS") {
      appendKeys(arguments, withUse: !arguments.equals(1, "GETKEYS"), version, &reply)
    } else if arguments.equals(1, "HELP") {
      guard count == 2 else { return appendWrongArity("help", &reply) }
      reply.appendArray(help.count)
      for line in help { reply.appendStatus(line) }
    } else if let command = Command.named(arguments[0]) {
      reply.appendUnknownSubcommand(command, arguments[1])
    }
  }

  private static func appendWrongArity(_ subcommand: String, _ reply: inout Reply) {
    reply.appendError("ERR wrong number of arguments for 'command|\(subcommand)' command")
  }

  private static let help = [
    "COMMAND <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "(no subcommand)",
    "    Return details about all commands.",
    "COUNT",
    "    Return the number of commands.",
    "LIST [FILTERBY (MODULE <name>|ACLCAT <category>|PATTERN <pattern>)]",
    "    Return the names of commands.",
    "INFO [<command-name> ...]",
    "    Return details about commands, or about all.",
    "DOCS [<command-name> ...]",
    "    Return documentation of commands, or of all.",
    "GETKEYS <full-command>",
    "    Return the keys of a full command.",
    "GETKEYSANDFLAGS <full-command>",
    "    Return the keys of a full command and how it uses them.",
    "HELP",
    "    Print this help.",
  ]
}

// MARK: - INFO

extension CommandReplies {
  private static func appendInfo(
    _ commands: [Command], _ version: RESPVersion, _ reply: inout Reply
  ) {
    reply.appendArray(commands.count)
    for command in commands { appendInfo(command, version, &reply) }
  }

  private static func appendInfo(
    _ command: Command, _ version: RESPVersion, _ reply: inout Reply
  ) {
    reply.appendArray(10)
    reply.appendBulk(command.name)
    reply.appendInteger(Int64(command.arity))
    reply.appendStatuses(command.flags.names, version)
    reply.appendInteger(Int64(command.keys?.first ?? 0))
    reply.appendInteger(Int64(command.keys?.last ?? 0))
    reply.appendInteger(Int64(command.keys?.step ?? 0))
    reply.appendStatuses(command.accessCategories.map { "@" + $0 }, version)
    let tips = command.allTips
    reply.appendSet(tips.count, version)
    for tip in tips { reply.appendBulk(tip) }
    appendKeySpecs(command, version, &reply)
    reply.appendSet(0, version)  // subcommands
  }

  private static func appendKeySpecs(
    _ command: Command, _ version: RESPVersion, _ reply: inout Reply
  ) {
    guard let keys = command.keys else { return reply.appendSet(0, version) }
    reply.appendSet(keys.uses.count, version)
    for (offset, use) in keys.uses.enumerated() {
      reply.appendMap(3, version)
      reply.appendBulk("flags")
      reply.appendStatuses(use.split(separator: " ").map(String.init), version)
      reply.appendBulk("begin_search")
      reply.appendMap(2, version)
      if let start = keys.streams ?? (offset > 0 ? keys.store : nil) {
        let isStreams = keys.streams != nil
        reply.appendPair("type", "keyword")
        reply.appendBulk("spec")
        reply.appendMap(2, version)
        reply.appendPair("keyword", isStreams ? "STREAMS" : offset == 1 ? "STORE" : "STOREDIST")
        reply.appendPair("startfrom", start)
        appendRange(
          last: isStreams ? -1 : 0, step: 1, limit: isStreams ? 2 : 0, version, &reply)
        continue
      }
      reply.appendPair("type", "index")
      reply.appendBulk("spec")
      reply.appendMap(1, version)
      let isLast = offset == keys.uses.count - 1
      if let count = keys.count, isLast {
        reply.appendPair("index", count)
        reply.appendBulk("find_keys")
        reply.appendMap(2, version)
        reply.appendPair("type", "keynum")
        reply.appendBulk("spec")
        reply.appendMap(3, version)
        reply.appendPair("keynumidx", 0)
        reply.appendPair("firstkey", 1)
        reply.appendPair("keystep", keys.countedStep)
        continue
      }
      reply.appendPair("index", keys.first + offset)
      let last = keys.last < 0 ? keys.last : keys.last - keys.first - offset
      appendRange(last: isLast ? last : 0, step: keys.step, limit: 0, version, &reply)
    }
  }

  private static func appendRange(
    last: Int, step: Int, limit: Int, _ version: RESPVersion, _ reply: inout Reply
  ) {
    reply.appendBulk("find_keys")
    reply.appendMap(2, version)
    reply.appendPair("type", "range")
    reply.appendBulk("spec")
    reply.appendMap(3, version)
    reply.appendPair("lastkey", last)
    reply.appendPair("keystep", step)
    reply.appendPair("limit", limit)
  }
}

extension Command.Flags {
  /// Redis' names of the flags, in Redis' order.
  fileprivate var names: [String] {
    let all: [(Self, String)] = [
      (.write, "write"), (.readOnly, "readonly"), (.denyOOM, "denyoom"),
      (.pubsub, "pubsub"), (.noScript, "noscript"), (.blocking, "blocking"),
      (.loading, "loading"), (.stale, "stale"), (.fast, "fast"), (.noAuth, "no_auth"),
      (.movableKeys, "movablekeys"), (.allowBusy, "allow_busy"),
    ]
    return all.filter { contains($0.0) }.map(\.1)
  }
}

extension Command {
  /// How a client of a cluster may split the command, in Redis' words.
  fileprivate var allTips: [String] {
    switch scope {
    case .keys(let join):
      return tips + ["request_policy:multi_shard"] + join.tip
    case .everyShard(let join):
      return tips + ["request_policy:all_shards"] + join.tip
    case .server, .shard, .scan:
      return tips
    }
  }
}

extension Command.Join {
  fileprivate var tip: [String] {
    switch self {
    case .sum: return ["response_policy:agg_sum"]
    case .allOK: return ["response_policy:all_succeeded"]
    case .anyOne: return ["response_policy:special"]
    case .gather, .concatenate: return []
    }
  }
}

// MARK: - DOCS

extension CommandReplies {
  private static func appendDocumentation(
    _ arguments: borrowing Arguments, _ all: [Command], _ version: RESPVersion, _ reply: inout Reply
  ) {
    var commands = all
    if arguments.count > 2 {
      commands = []
      for index in 2..<arguments.count {
        if let command = Command.named(arguments[index]), all.contains(where: { $0 === command }) {
          commands.append(command)
        }
      }
    }
    reply.appendMap(commands.count, version)
    for command in commands {
      reply.appendBulk(command.name)
      let hasArguments = !command.arguments.isEmpty
      reply.appendMap(4 + (command.replacement == nil ? 0 : 3) + (hasArguments ? 1 : 0), version)
      reply.appendPair("summary", command.summary)
      reply.appendPair("since", command.since)
      reply.appendPair("group", command.group.rawValue)
      reply.appendPair("complexity", command.complexity)
      if let replacement = command.replacement {
        reply.appendBulk("doc_flags")
        reply.appendStatuses(["deprecated"], version)
        reply.appendPair("deprecated_since", replacement.since)
        reply.appendPair("replaced_by", replacement.command)
      }
      if hasArguments {
        var keyCount = 0
        reply.appendBulk("arguments")
        append(command.arguments, of: command, &keyCount, version, &reply)
      }
    }
  }

  /// Appends arguments as Redis lays them out; `keyCount` counts the keys before them.
  private static func append(
    _ arguments: [CommandSyntax.Argument], of command: Command, _ keyCount: inout Int,
    _ version: RESPVersion, _ reply: inout Reply
  ) {
    reply.appendArray(arguments.count)
    for argument in arguments {
      let flags =
        (argument.isOptional ? ["optional"] : []) + (argument.isRepeated ? ["multiple"] : [])
      let parts: [CommandSyntax.Argument] =
        switch argument.kind {
        case .oneOf(let parts), .block(let parts): parts
        case .value, .token: []
        }
      let specification = argument.type == "key" ? command.keys : nil
      let others = [
        specification != nil, argument.token != nil, !flags.isEmpty, !parts.isEmpty,
      ]
      reply.appendMap(2 + others.count { $0 }, version)
      reply.appendPair("name", argument.name)
      reply.appendPair("type", argument.type)
      if let specification {
        reply.appendPair("key_spec_index", min(keyCount, specification.uses.count - 1))
        keyCount += 1
      }
      if let token = argument.token { reply.appendPair("token", token) }
      if !flags.isEmpty {
        reply.appendBulk("flags")
        reply.appendStatuses(flags, version)
      }
      if !parts.isEmpty {
        reply.appendBulk("arguments")
        append(parts, of: command, &keyCount, version, &reply)
      }
    }
  }
}

// MARK: - LIST

extension CommandReplies {
  private static func appendList(
    _ arguments: borrowing Arguments, _ all: [Command], _ version: RESPVersion, _ reply: inout Reply
  ) {
    var commands = all
    var pattern: GlobPattern?
    var members: Set<String>?
    if arguments.count > 2 {
      guard arguments.count == 5, arguments.equals(2, "FILTERBY") else {
        return reply.appendSyntaxError()
      }
      let operand = arguments.string(4)
      if arguments.equals(3, "MODULE") {
        commands = []
      } else if arguments.equals(3, "ACLCAT") {
        members = Set(Command.accessNames(in: operand.lowercased()))
      } else if arguments.equals(3, "PATTERN") {
        pattern = GlobPattern(operand.lowercased())
      } else {
        return reply.appendSyntaxError()
      }
    }
    var names = commands.flatMap { command in
      [command.name] + command.subcommands.map { command.fullName($0) }
    }
    if let members { names.removeAll { !members.contains($0) } }
    if let pattern { names.removeAll { !pattern.matches($0) } }
    reply.appendArray(names.count)
    for name in names { reply.appendBulk(name) }
  }
}

// MARK: - GETKEYS

extension CommandReplies {
  private static func appendKeys(
    _ arguments: borrowing Arguments, withUse: Bool, _ version: RESPVersion,
    _ reply: inout Reply
  ) {
    let count = arguments.count - 2
    guard count >= 1 else {
      return appendWrongArity(withUse ? "getkeysandflags" : "getkeys", &reply)
    }
    guard let command = Command.named(arguments[2]) else {
      return reply.appendError("ERR Invalid command specified")
    }
    guard let keys = command.keys else {
      return reply.appendError("ERR The command has no key arguments")
    }
    guard command.accepts(argumentCount: count) else {
      return reply.appendError("ERR Invalid number of arguments specified for command")
    }
    let positions = Array(command.keyPositions(of: arguments.dropFirst(2)))
    guard !positions.isEmpty || command.flags.contains(.script) else {
      return reply.appendError("ERR Invalid arguments specified for command")
    }
    reply.appendArray(positions.count)
    for (index, position) in positions.enumerated() {
      if withUse { reply.appendArray(2) }
      reply.appendBulk(arguments[2 + position])
      guard withUse else { continue }
      let use = keys.uses[min(index, keys.uses.count - 1)]
      reply.appendStatuses(use.split(separator: " ").map(String.init), version)
    }
  }
}

extension Reply {
  fileprivate mutating func appendStatus(_ text: String) {
    append(UInt8(ascii: "+"))
    append(contentsOf: text.utf8)
    append("\r\n")
  }

  fileprivate mutating func appendStatuses(_ texts: [String], _ version: RESPVersion) {
    appendSet(texts.count, version)
    for text in texts { appendStatus(text) }
  }

  fileprivate mutating func appendPair(_ name: String, _ value: String) {
    appendBulk(name)
    appendBulk(value)
  }

  fileprivate mutating func appendPair(_ name: String, _ value: Int) {
    appendBulk(name)
    appendInteger(Int64(value))
  }
}
