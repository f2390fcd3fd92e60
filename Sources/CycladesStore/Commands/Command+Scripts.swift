/// Scripting. EVALSHA and FCALL are resolved to the script's source before they reach a shard.
extension Command {
  static let scripts: [Command] = [
    Command(
      70, "eval script numkeys [key...] [arg...]", [.noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RW access update"), .scripting,
      since: "2.6.0", "Runs a script in Lua, as one step", complexity: "That of the script"
    ) { $0.evaluate($1, &$2) },
    Command(
      71, "eval_ro script numkeys [key...] [arg...]",
      [.readOnly, .noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RO access"), .scripting,
      since: "7.0.0", "Runs a script in Lua that only reads", complexity: "That of the script"
    ) { $0.evaluate($1, &$2) },
    Command(
      72, "evalkeys script numkeys [key...] [arg...]", [.noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RW access update"), .scripting,
      since: "7.0.0", "Runs a script in Lua that may use the keys given, and no other",
      complexity: "That of the script"
    ) { $0.evaluate($1, onlyWithKeysGiven: true, &$2) },
    Command(
      73, "evalkeys_ro script numkeys [key...] [arg...]",
      [.readOnly, .noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RO access"), .scripting,
      since: "7.0.0", "Runs a script in Lua that only reads, and only the keys given",
      complexity: "That of the script"
    ) { $0.evaluate($1, onlyWithKeysGiven: true, &$2) },
    Command(
      74, "evalquiet script numkeys [key...] [arg...]", [.noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RW access update"), .scripting,
      since: "7.0.0", "Runs a script in Lua that may not publish anything",
      complexity: "That of the script"
    ) { $0.evaluate($1, mayPublish: false, &$2) },
    Command(
      270, "evalsha sha1 numkeys [key...] [arg...]", [.noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RW access update"), scope: .server, .scripting,
      since: "2.6.0", "Runs a script that this node knows", complexity: "That of the script"),
    Command(
      271, "evalsha_ro sha1 numkeys [key...] [arg...]",
      [.readOnly, .noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RO access"), scope: .server, .scripting,
      since: "7.0.0", "Runs a script that this node knows and that only reads",
      complexity: "That of the script"),
    Command(
      272, "script (LOAD script | EXISTS sha1... | FLUSH [ASYNC | SYNC] | KILL | HELP)",
      [.noScript], scope: .server, .scripting,
      since: "2.6.0", "Commands about the scripts that this node knows",
      complexity: "O(N) where N is the length of the script, or the number of names"),
    Command(
      274, "fcall function numkeys [key...] [arg...]", [.noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RW access update"), scope: .server, .scripting,
      since: "7.0.0", "Calls a function of a library", complexity: "That of the function"),
    Command(
      275, "fcall_ro function numkeys [key...] [arg...]",
      [.readOnly, .noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RO access"), scope: .server, .scripting,
      since: "7.0.0", "Calls a function of a library that only reads",
      complexity: "That of the function"),
    Command(
      276,
      "function (LOAD [REPLACE] function-code | DELETE library-name | FLUSH [ASYNC | SYNC] "
        + "| LIST [LIBRARYNAME library-name-pattern] [WITHCODE] | DUMP "
        + "| RESTORE serialized-value [FLUSH | APPEND | REPLACE] | STATS | KILL | HELP)",
      [.noScript], scope: .server, .scripting,
      since: "7.0.0", "Commands about the libraries of functions that all nodes know",
      complexity: "O(N) where N is the length of all libraries"),
  ]
}

extension Command {
  /// The variant of EVAL or EVAL_RO that is restricted to its declared keys; `nil` for other
  /// commands.
  package var withKeysGiven: Command? {
    switch name {
    case "eval", "evalquiet": Self.evalKeys
    case "eval_ro": Self.evalKeysToRead
    default: nil
    }
  }

  /// The variant of EVAL that may not publish; `nil` for other commands.
  package var withoutPublishing: Command? { name == "eval" ? Self.evalQuiet : nil }

  private static let evalQuiet = scripts.first { $0.name == "evalquiet" }
  private static let evalKeys = scripts.first { $0.name == "evalkeys" }
  private static let evalKeysToRead = scripts.first { $0.name == "evalkeys_ro" }
}
