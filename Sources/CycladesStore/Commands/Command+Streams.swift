extension Command {
  private static let trimming = "(MAXLEN | MINID) [= | ~] threshold [LIMIT count]"

  /// The commands for streams.
  static let streams: [Command] = [
    Command(
      80, "xack key group id...", [.write, .fast], keys: .one("RW update"), .stream,
      since: "5.0.0", "Acknowledges pending entries of a consumer group",
      complexity: "O(log N) per entry where N is the number of pending entries"
    ) { $0.acknowledge($1, &$2) },
    Command(
      81, "xadd key [NOMKSTREAM] [\(trimming)] (* | id) (field value)...",
      [.write, .denyOOM, .fast], keys: .one("RW update"), .stream,
      since: "5.0.0", "Adds an entry to a stream",
      complexity: "O(log N) where N is the length of the stream, and as much per entry trimmed",
      tips: ["nondeterministic_output"]
    ) { $0.addEntry($1, &$2) },
    Command(
      82, "xautoclaim key group consumer min-idle-time start:string [COUNT count] [JUSTID]",
      [.write, .fast], keys: .one("RW delete"), .stream,
      since: "6.2.0", "Claims pending entries that have been idle for a minimum time",
      complexity: "O(N log M) where N is the count and M the number of pending entries",
      tips: ["nondeterministic_output"]
    ) { $0.claimIdle($1, &$2) },
    Command(
      83,
      "xclaim key group consumer min-idle-time id... [IDLE ms:integer] "
        + "[TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID lastid]",
      [.write, .fast], keys: .one("RW update"), .stream,
      since: "5.0.0", "Claims pending entries of another consumer",
      complexity: "O(log N) per entry where N is the number of pending entries",
      tips: ["nondeterministic_output"]
    ) { $0.claim($1, &$2) },
    Command(
      84, "xdel key id...", [.write, .fast], keys: .one("RW delete"), .stream,
      since: "5.0.0", "Removes entries from a stream",
      complexity: "O(log N) per entry where N is the length of the stream"
    ) { $0.deleteEntries($1, &$2) },
    Command(
      85,
      "xgroup (CREATE key groupname id [MKSTREAM] [ENTRIESREAD entries-read] | "
        + "SETID key groupname id [ENTRIESREAD entries-read] | DESTROY key groupname | "
        + "CREATECONSUMER key groupname consumername | DELCONSUMER key groupname consumername | "
        + "HELP)",
      // Allowed when memory is full, because DESTROY frees some.
      [.write], keys: KeySpec(first: 2, last: 2, step: 1, uses: ["RW insert"]), .stream,
      since: "5.0.0", "Manages the consumer groups of a stream",
      complexity: "O(N) where N is the number of pending entries removed"
    ) { $0.group($1, &$2) },
    Command(
      86,
      "xinfo (CONSUMERS key groupname | GROUPS key | STREAM key [FULL [COUNT count]] | HELP)",
      [.readOnly], keys: .object, .stream,
      since: "5.0.0", "Describes a stream, its groups or their consumers",
      complexity: "O(N) where N is the number of groups or consumers"
    ) { $0.describeStream($1, &$2) },
    Command(
      87, "xlen key", [.readOnly, .fast], keys: .one("RO"), .stream,
      since: "5.0.0", "Returns the number of entries in a stream"
    ) { $0.streamLength($1, &$2) },
    Command(
      88,
      "xpending key group [[IDLE min-idle-time:integer] start:string end:string count "
        + "[consumer]]",
      [.readOnly], keys: .one("RO access"), .stream,
      since: "5.0.0", "Returns the pending entries of a consumer group",
      complexity: "O(N log M) where N is the number of entries examined and M the number pending",
      tips: ["nondeterministic_output"]
    ) { $0.pending($1, &$2) },
    Command(
      89, "xrange key start:string end:string [COUNT count]", [.readOnly],
      keys: .one("RO access"), .stream,
      since: "5.0.0", "Returns the entries of a stream in a range of IDs",
      complexity:
        "O(log N + M) where N is the length of the stream and M the number of entries returned"
    ) { $0.streamRange($1, isReversed: false, &$2) },
    Command(
      90, "xread [COUNT count] [BLOCK milliseconds] STREAMS (key... id...)",
      [.readOnly, .blocking, .movableKeys], keys: .streams("RO access", from: 1), .stream,
      since: "5.0.0", "Returns the entries after given IDs; optionally blocks if there are none",
      complexity:
        "O(log N + M) per stream where N is its length and M the number of entries returned"
    ) { $0.readStreams($1, &$2) },
    Command(
      91,
      "xreadgroup GROUP (group consumer) [COUNT count] [BLOCK milliseconds] [NOACK] "
        + "STREAMS (key... id...)",
      [.write, .blocking, .movableKeys], keys: .streams("RO access", from: 4), .stream,
      since: "5.0.0",
      "Delivers entries to a consumer of a group; optionally blocks if there are none",
      complexity: "O(M log N) per stream where N is its length and M the number of entries returned"
    ) { $0.readGroup($1, &$2) },
    Command(
      92, "xrevrange key end:string start:string [COUNT count]", [.readOnly],
      keys: .one("RO access"), .stream,
      since: "5.0.0", "Returns the entries of a stream in a range of IDs, in reverse order",
      complexity:
        "O(M log N) where N is the length of the stream and M the number of entries returned"
    ) { $0.streamRange($1, isReversed: true, &$2) },
    Command(
      93,
      "xsetid key last-id [ENTRIESADDED entries-added:integer] "
        + "[MAXDELETEDID max-deleted-id]",
      [.write, .denyOOM, .fast], keys: .one("RW update"), .stream,
      since: "5.0.0", "Sets a stream's last ID and counters"
    ) { $0.setStreamID($1, &$2) },
    Command(
      94, "xtrim key (\(trimming))", [.write], keys: .one("RW delete"), .stream,
      since: "5.0.0", "Removes entries from the beginning of a stream",
      complexity: "O(N) where N is the number of entries removed",
      tips: ["nondeterministic_output"]
    ) { $0.trimStream($1, &$2) },
  ]
}

extension Command.KeySpec {
  /// The first half of what follows the word STREAMS.
  fileprivate static func streams(_ use: String, from start: Int) -> Self {
    Self(first: 0, last: 0, step: 0, uses: [use], streams: start)
  }
}
