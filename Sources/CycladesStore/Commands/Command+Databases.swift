extension Command {
  /// Commands on whole databases, and on RDB files of them.
  static let databases: [Command] = [
    Command(
      390, "swapdb index1:integer index2:integer", [.write, .fast], scope: .everyShard(.allOK),
      .server,
      since: "4.0.0", "Swaps two databases", needs: .redis74Commands,
      complexity: "O(N) where N is the number of keys", categories: ["keyspace", "dangerous"]
    ) { $0.swapDatabases($1, &$2) },
    Command(
      391, "save", [.noScript], scope: .server, .server,
      since: "1.0.0", "Writes all keys to dump.rdb in this node's data folder",
      needs: .redis74Commands,
      complexity: "O(N) where N is the number of keys", categories: ["admin", "dangerous"]),
    Command(
      392, "bgsave [SCHEDULE]", [.noScript], scope: .server, .server,
      since: "1.0.0", "Starts writing all keys to dump.rdb in this node's data folder",
      needs: .redis74Commands,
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
      since: "1.0.0", "Sends an RDB file, and closes the connection", needs: .redis74Commands,
      complexity: "O(N) where N is the number of keys", categories: ["admin", "dangerous"]),
    Command(
      397, "psync replicationid offset [option...]", [.noScript], scope: .server, .server,
      since: "2.8.0", "Fails: a Redis replica cannot follow Cyclades",
      categories: ["admin", "dangerous"]),
  ]
}

extension Command {
  fileprivate static let copyCode: UInt16 = 40
  fileprivate static let moveCode: UInt16 = 67

  /// Whether the command may touch a database other than the selected one.
  package var crossesDatabases: Bool { code == Self.copyCode || code == Self.moveCode }

  /// The words of a request, its name first, with the keys converted to their stored names.
  package func words(of arguments: borrowing Arguments, in database: Int) -> [[UInt8]] {
    var words = (0..<arguments.count).map { arguments[$0].array }
    for position in keyPositions(of: arguments) {
      words[position] = KeyName.kept(words[position], in: database)
    }
    if name == "sort" || name == "sort_ro" {
      // The patterns of BY and GET name keys, too.
      for index in 3..<max(3, words.count)
      where (arguments.equals(index - 1, "BY") || arguments.equals(index - 1, "GET"))
        && words[index].contains(UInt8(ascii: "*"))
      { words[index] = KeyName.kept(words[index], in: database) }
    }
    if code == Self.copyCode {
      // The last DB option wins. An invalid one is left for the handler to reject.
      for index in 4..<max(4, words.count) where arguments.equals(index - 1, "DB") {
        guard let target = arguments.integer(index),
          (0..<Int64(KeyName.databaseCount)).contains(target)
        else { continue }
        words[2] = KeyName.kept(arguments[2].array, in: Int(target))
        words[index] = Array("0".utf8)
      }
    }
    return words
  }
}
