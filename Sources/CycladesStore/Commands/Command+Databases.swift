extension Command {
  /// Commands on whole databases, and on RDB files of them.
  static let databases: [Command] = [
    Command(
      390, "swapdb index1:integer index2:integer", [.write, .fast], scope: .everyShard(.allOK),
      .server,
      since: "4.0.0", "Swaps two databases", needs: .v3,
      complexity: "O(N) where N is the number of keys", categories: ["keyspace", "dangerous"]
    ) { $0.swapDatabases($1, &$2) },
    Command(
      391, "save", [.noScript], scope: .server, .server,
      since: "1.0.0", "Writes all keys to dump.rdb in this node's data folder", needs: .v3,
      complexity: "O(N) where N is the number of keys", categories: ["admin", "dangerous"]),
    Command(
      392, "bgsave [SCHEDULE]", [.noScript], scope: .server, .server,
      since: "1.0.0", "Starts writing all keys to dump.rdb in this node's data folder", needs: .v3,
      categories: ["admin", "dangerous"]),
    Command(
      393, "lastsave", [.loading, .stale, .fast], scope: .server, .server,
      since: "1.0.0", "Returns the Unix time at which this node last wrote dump.rdb",
      categories: ["admin", "dangerous"], tips: ["nondeterministic_output"]),
    Command(
      394, "bgrewriteaof", [.noScript], scope: .server, .server,
      since: "1.0.0", "Fails: nodes compact their logs by themselves",
      categories: ["admin", "dangerous"]),
    Command(
      395, "replconf [option...]", [.noScript, .loading, .stale, .allowBusy], scope: .server,
      .server, since: "3.0.0", "Selects what SYNC sends", categories: ["admin", "dangerous"]),
    Command(
      396, "sync", [.noScript], scope: .server, .server,
      since: "1.0.0", "Sends an RDB file, and closes the connection", needs: .v3,
      complexity: "O(N) where N is the number of keys", categories: ["admin", "dangerous"]),
    Command(
      397, "psync replicationid offset [option...]", [.noScript], scope: .server, .server,
      since: "2.8.0", "Fails: a Redis replica cannot follow Cyclades",
      categories: ["admin", "dangerous"]),
  ]
}
