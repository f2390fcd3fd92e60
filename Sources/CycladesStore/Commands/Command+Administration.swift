/// Commands that operators and their tools send to a server.
extension Command {
  static let administration: [Command] = [
    Command(
      320, "waitaof numlocal:integer numreplicas timeout:integer", [.noScript], scope: .server,
      .generic,
      since: "7.2.0", "Returns the number of nodes that have synced acknowledged writes to disk",
      categories: ["connection"]),
    Command(
      321, "lolwut [VERSION version:integer]", [.readOnly, .fast], scope: .server, .server,
      since: "5.0.0", "Returns the server's version"),
    Command(
      322, "replicaof (host port:integer | NO ONE)", [.noScript, .stale], scope: .server, .server,
      since: "5.0.0", "Accepts NO ONE; a node cannot follow another server",
      categories: ["admin", "dangerous"]),
    Command(
      323, "slaveof (host port:integer | NO ONE)", [.noScript, .stale], scope: .server, .server,
      since: "1.0.0", "Accepts NO ONE; a node cannot follow another server",
      categories: ["admin", "dangerous"], replacement: ("`REPLICAOF`", "5.0.0")),
    Command(
      324, "failover [TO (host port:integer [FORCE])] [ABORT] [TIMEOUT milliseconds]",
      [.noScript, .stale], scope: .server, .server,
      since: "6.2.0", "Fails: every node accepts writes, and there is no replica to promote",
      categories: ["admin", "dangerous"]),
    Command(
      325, "shutdown [NOSAVE | SAVE] [NOW] [FORCE] [ABORT]",
      [.noScript, .loading, .stale, .allowBusy], scope: .server, .server,
      since: "1.0.0", "Stops this node gracefully", categories: ["admin", "dangerous"]),
    Command(
      326, "module (LIST | LOAD path [arg...] | LOADEX path [arg...] | UNLOAD name | HELP)",
      [.noScript], scope: .server, .server,
      since: "4.0.0", "Lists no modules, and loads none", categories: ["admin", "dangerous"]),
    Command(
      327, "migrate host port:integer name destination-db timeout:integer [option...]",
      [.write, .noScript], scope: .server, .generic,
      since: "2.6.0", "Moves keys to another server",
      complexity: "O(N) where N is the size of the values",
      categories: ["keyspace", "dangerous"]),
  ]

  /// MEMORY with the subcommands that describe the node instead of a key. It stands in for the
  /// table's entry, whose code it shares.
  private static let memoryOfNode = Command(
    64, "memory (STATS | DOCTOR | PURGE | MALLOC-STATS)", [], scope: .server, .server,
    since: "4.0.0", "Describes the memory of this node")

  /// The command that executes a subcommand, which is given in lower case.
  package func executor(of subcommand: String) -> Command {
    let memory = Self.memoryOfNode
    return code == memory.code && memory.subcommands.contains(subcommand) ? memory : self
  }
}
