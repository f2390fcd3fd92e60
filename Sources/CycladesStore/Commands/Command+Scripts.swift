/// Scripting. EVALSHA and FCALL reach a shard as EVAL, with their source.
extension Command {
  static let scripts: [Command] = [
    Command(
      70, "eval script numkeys [key...] [arg...]", [.noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RW access update"), .scripting,
      since: "2.6.0", "Runs a Lua script atomically", complexity: "Depends on the script"
    ) { $0.evaluate($1, &$2) },
    Command(
      71, "eval_ro script numkeys [key...] [arg...]",
      [.readOnly, .noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RO access"), .scripting,
      since: "7.0.0", "Runs a read-only Lua script", complexity: "Depends on the script"
    ) { $0.evaluate($1, &$2) },
    Command(
      72, "evalkeys script numkeys [key...] [arg...]", [.noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RW access update"), .scripting,
      since: "7.0.0", "Runs a Lua script that may access only its declared keys",
      complexity: "Depends on the script"
    ) { $0.evaluate($1, onlyWithKeysGiven: true, &$2) },
    Command(
      73, "evalkeys_ro script numkeys [key...] [arg...]",
      [.readOnly, .noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RO access"), .scripting,
      since: "7.0.0", "Runs a read-only Lua script that may access only its declared keys",
      complexity: "Depends on the script"
    ) { $0.evaluate($1, onlyWithKeysGiven: true, &$2) },
    Command(
      74, "evalquiet script numkeys [key...] [arg...]", [.noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RW access update"), .scripting,
      since: "7.0.0", "Runs a Lua script that may not publish",
      complexity: "Depends on the script"
    ) { $0.evaluate($1, mayPublish: false, &$2) },
    Command(
      270, "evalsha sha1 numkeys [key...] [arg...]", [.noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RW access update"), scope: .server, .scripting,
      since: "2.6.0", "Runs a cached script by its SHA-1", complexity: "Depends on the script"),
    Command(
      271, "evalsha_ro sha1 numkeys [key...] [arg...]",
      [.readOnly, .noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RO access"), scope: .server, .scripting,
      since: "7.0.0", "Runs a cached read-only script by its SHA-1",
      complexity: "Depends on the script"),
    Command(
      272,
      "script (LOAD script | EXISTS sha1... | FLUSH [ASYNC | SYNC] | KILL | DEBUG mode | HELP)",
      [.noScript], scope: .server, .scripting,
      since: "2.6.0", "Manages this node's script cache",
      complexity: "O(N) where N is the length of the script, or the number of names"),
    Command(
      274, "fcall function numkeys [key...] [arg...]", [.noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RW access update"), scope: .server, .scripting,
      since: "7.0.0", "Calls a function of a library", complexity: "Depends on the function"),
    Command(
      275, "fcall_ro function numkeys [key...] [arg...]",
      [.readOnly, .noScript, .stale, .movableKeys, .script],
      keys: .counted(at: 2, "RO access"), scope: .server, .scripting,
      since: "7.0.0", "Calls a read-only function of a library",
      complexity: "Depends on the function"),
    Command(
      276,
      "function (LOAD [REPLACE] function-code | DELETE library-name | FLUSH [ASYNC | SYNC] "
        + "| LIST [LIBRARYNAME library-name-pattern] [WITHCODE] | DUMP "
        + "| RESTORE serialized-value [FLUSH | APPEND | REPLACE] | STATS | KILL | HELP)",
      [.noScript], scope: .server, .scripting,
      since: "7.0.0", "Manages the cluster's function libraries",
      complexity: "O(N) where N is the length of all libraries"),
  ]
}
