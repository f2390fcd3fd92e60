extension Command {
  /// Every command, by group and name.
  ///
  /// Data commands have handlers in `State/Handlers`, and the server handles the others. Codes are
  /// below 512; those from 118 to 127 are internal (`PackedCommand`).
  package static let all: [Command] =
    strings + bitmaps + keyspace + iteration + hashes + lists + sets + sortedSets + streams
    + hyperLogLogs + geo
    + databases + connection + administration + transactions + pubsub + scripts

  private static let strings: [Command] = [
    Command(
      1, "append key value", [.write, .denyOOM, .fast], keys: .one("RW insert"), .string,
      since: "2.0.0", "Appends a string to the value of a key, creating the key if needed"
    ) { $0.append($1, &$2) },
    Command(
      2, "decr key", [.write, .denyOOM, .fast], keys: .one("RW access update"), .string,
      since: "1.0.0", "Subtracts one from the integer value of a key"
    ) { $0.decrement($1, &$2) },
    Command(
      3, "decrby key decrement", [.write, .denyOOM, .fast], keys: .one("RW access update"), .string,
      since: "1.0.0", "Subtracts a number from the integer value of a key"
    ) { $0.decrementBy($1, &$2) },
    Command(
      4, "get key", [.readOnly, .fast], keys: .one("RO access"), .string,
      since: "1.0.0", "Returns the value of a key"
    ) { $0.get($1, &$2) },
    Command(
      5, "getdel key", [.write, .fast], keys: .one("RW access delete"), .string,
      since: "6.2.0", "Returns the value of a key and deletes the key"
    ) { $0.getAndDelete($1, &$2) },
    Command(
      6,
      "getex key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
        + "unix-time-milliseconds | PERSIST]",
      [.write, .fast], keys: .one("RW access update"), .string,
      since: "6.2.0", "Returns the value of a key and sets or removes its expiry"
    ) { $0.getAndExpire($1, &$2) },
    Command(
      7, "getrange key start end", [.readOnly], keys: .one("RO access"), .string,
      since: "2.4.0", "Returns a part of the value of a key",
      complexity: "O(N) where N is the length of the returned part"
    ) { $0.getRange($1, &$2) },
    Command(
      8, "getset key value", [.write, .denyOOM, .fast], keys: .one("RW access update"), .string,
      since: "1.0.0", "Sets the value of a key and returns the old one",
      replacement: ("`SET` with the `!GET` argument", "6.2.0")
    ) { $0.getAndSet($1, &$2) },
    Command(
      9, "incr key", [.write, .denyOOM, .fast], keys: .one("RW access update"), .string,
      since: "1.0.0", "Adds one to the integer value of a key"
    ) { $0.increment($1, &$2) },
    Command(
      10, "incrby key increment",
      [.write, .denyOOM, .fast], keys: .one("RW access update"), .string,
      since: "1.0.0", "Adds a number to the integer value of a key"
    ) { $0.incrementBy($1, &$2) },
    Command(
      11, "incrbyfloat key increment:double",
      [.write, .denyOOM, .fast], keys: .one("RW access update"), .string,
      since: "2.6.0", "Adds a number to the floating point value of a key"
    ) { $0.incrementByFloat($1, &$2) },
    Command(
      30, "lcs key1:key key2:key [LEN] [IDX] [MINMATCHLEN min-match-len:integer] [WITHMATCHLEN]",
      [.readOnly],
      keys: Command.KeySpec(first: 1, last: 2, step: 1, uses: ["RO access"]), .string,
      since: "7.0.0", "Finds the longest common subsequence of two strings",
      complexity: "O(N M) where N and M are the lengths of the values",
      growth: .pairs
    ) { $0.longestCommonSubsequence($1, &$2) },
    Command(
      12, "mget key...",
      [.readOnly, .fast], keys: .toEnd("RO access"), scope: .keys(.gather), .string,
      since: "1.0.0", "Returns the values of keys",
      complexity: "O(N) where N is the number of keys"
    ) { $0.getMany($1, &$2) },
    Command(
      13, "mset (key value)...",
      [.write, .denyOOM], keys: .toEnd("OW update", step: 2), scope: .keys(.allOK),
      .string, since: "1.0.1", "Sets the values of keys",
      complexity: "O(N) where N is the number of keys"
    ) { $0.setMany($1, &$2) },
    Command(
      14, "msetnx (key value)...", [.write, .denyOOM], keys: .toEnd("OW insert", step: 2), .string,
      since: "1.0.1", "Sets the values of keys if none of the keys exists",
      complexity: "O(N) where N is the number of keys"
    ) { $0.setManyIfNoneExists($1, &$2) },
    Command(
      15, "psetex key milliseconds value", [.write, .denyOOM], keys: .one("OW update"), .string,
      since: "2.6.0", "Sets the value of a key and its time to live in milliseconds"
    ) { $0.setWithExpiry($1, .milliseconds, &$2) },
    Command(
      16,
      "set key value [NX | XX | IFEQ comparison-value] [GET] [EX seconds | PX milliseconds | "
        + "EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
      [.write, .denyOOM], keys: .one("RW access update variable_flags"), .string,
      since: "1.0.0", "Sets the value of a key, and optionally its expiry"
    ) { $0.set($1, &$2) },
    Command(
      17, "setex key seconds value", [.write, .denyOOM], keys: .one("OW update"), .string,
      since: "2.0.0", "Sets the value of a key and its time to live in seconds"
    ) { $0.setWithExpiry($1, .seconds, &$2) },
    Command(
      18, "setnx key value", [.write, .denyOOM, .fast], keys: .one("OW insert"), .string,
      since: "1.0.0", "Sets the value of a key if the key does not exist"
    ) { $0.setIfMissing($1, &$2) },
    Command(
      19, "setrange key offset value", [.write, .denyOOM], keys: .one("RW update"), .string,
      since: "2.2.0", "Overwrites part of a string, starting at an offset",
      complexity: "O(N) where N is the length of the part and of any gap before it",
      growth: .offset(perByte: 1)
    ) { $0.setRange($1, &$2) },
    Command(
      20, "strlen key", [.readOnly, .fast], keys: .one("RO"), .string,
      since: "2.2.0", "Returns the length of the value of a key"
    ) { $0.length($1, &$2) },
    Command(
      21, "substr key start end", [.readOnly], keys: .one("RO access"), .string,
      since: "1.0.0", "Returns a part of the value of a key",
      complexity: "O(N) where N is the length of the returned part",
      replacement: ("`GETRANGE`", "2.0.0")
    ) { $0.getRange($1, &$2) },
    Command(
      22, "delifeq key value", [.write], keys: .one("RM access delete"), .string,
      since: "9.0.0", "Deletes a key if its value equals the given one, as in Valkey"
    ) { $0.deleteIfEqual($1, &$2) },
    setManyWithOptions,
  ]

  private static let keyspace: [Command] = [
    Command(
      40, "copy source destination [DB destination-db] [REPLACE]",
      [.write, .denyOOM], keys: .two("RO access", "OW update"), .generic,
      since: "6.2.0", "Copies the value and expiry of a key to another key",
      complexity: "O(N) where N is the length of the value"
    ) { $0.copy($1, &$2) },
    Command(
      41, "del key...", [.write], keys: .toEnd("RM delete"), scope: .keys(.sum), .generic,
      since: "1.0.0", "Deletes keys", complexity: "O(N) where N is the number of keys"
    ) { $0.delete($1, &$2) },
    Command(
      68, "dump key", [.readOnly], keys: .one("RO access"), .generic,
      since: "2.6.0", "Returns the value of a key, serialized for RESTORE",
      complexity: "O(N) where N is the length of the value", tips: ["nondeterministic_output"]
    ) { $0.dump($1, &$2) },
    Command(
      42, "exists key...", [.readOnly, .fast], keys: .toEnd("RO"), scope: .keys(.sum), .generic,
      since: "1.0.0", "Counts which of the keys exist",
      complexity: "O(N) where N is the number of keys"
    ) { $0.count($1, &$2) },
    Command(
      43, "expire key seconds [NX | XX | GT | LT]",
      [.write, .fast], keys: .one("RW update"), .generic,
      since: "1.0.0", "Sets the time to live of a key in seconds"
    ) { $0.expire($1, .seconds, .relative, &$2) },
    Command(
      44, "expireat key unix-time-seconds [NX | XX | GT | LT]",
      [.write, .fast], keys: .one("RW update"), .generic,
      since: "1.2.0", "Sets the expiry of a key as Unix time in seconds"
    ) { $0.expire($1, .seconds, .absolute, &$2) },
    Command(
      45, "expiretime key", [.readOnly, .fast], keys: .one("RO access"), .generic,
      since: "7.0.0", "Returns the expiry of a key as Unix time in seconds"
    ) { $0.expiry($1, .seconds, .absolute, &$2) },
    Command(
      67, "move key db:integer", [.write, .fast], keys: .one("RW access update"), .generic,
      since: "1.0.0", "Moves a key to another database"
    ) { $0.changeDatabase($1, &$2) },
    Command(
      46, "persist key", [.write, .fast], keys: .one("RW update"), .generic,
      since: "2.2.0", "Removes the expiry of a key"
    ) { $0.persist($1, &$2) },
    Command(
      47, "pexpire key milliseconds [NX | XX | GT | LT]",
      [.write, .fast], keys: .one("RW update"), .generic,
      since: "2.6.0", "Sets the time to live of a key in milliseconds"
    ) { $0.expire($1, .milliseconds, .relative, &$2) },
    Command(
      48, "pexpireat key unix-time-milliseconds [NX | XX | GT | LT]",
      [.write, .fast], keys: .one("RW update"), .generic,
      since: "2.6.0", "Sets the expiry of a key as Unix time in milliseconds"
    ) { $0.expire($1, .milliseconds, .absolute, &$2) },
    Command(
      49, "pexpiretime key", [.readOnly, .fast], keys: .one("RO access"), .generic,
      since: "7.0.0", "Returns the expiry of a key as Unix time in milliseconds"
    ) { $0.expiry($1, .milliseconds, .absolute, &$2) },
    Command(
      50, "pttl key", [.readOnly, .fast], keys: .one("RO access"), .generic,
      since: "2.6.0", "Returns the time to live of a key in milliseconds",
      tips: ["nondeterministic_output"]
    ) { $0.expiry($1, .milliseconds, .relative, &$2) },
    Command(
      51, "rename key newkey", [.write], keys: .two("RW access delete", "OW update"), .generic,
      since: "1.0.0", "Renames a key"
    ) { $0.rename($1, &$2) },
    Command(
      52, "renamenx key newkey",
      [.write, .fast], keys: .two("RW access delete", "OW insert"), .generic,
      since: "1.0.0", "Renames a key if the new name does not exist"
    ) { $0.renameIfFree($1, &$2) },
    Command(
      53, "touch key...", [.readOnly, .fast], keys: .toEnd("RO"), scope: .keys(.sum), .generic,
      since: "3.2.1", "Counts which of the keys exist",
      complexity: "O(N) where N is the number of keys"
    ) { $0.touch($1, &$2) },
    Command(
      54, "ttl key", [.readOnly, .fast], keys: .one("RO access"), .generic,
      since: "1.0.0", "Returns the time to live of a key in seconds",
      tips: ["nondeterministic_output"]
    ) { $0.expiry($1, .seconds, .relative, &$2) },
    Command(
      55, "type key", [.readOnly, .fast], keys: .one("RO"), .generic,
      since: "1.0.0", "Returns the type of the value of a key"
    ) { $0.type($1, &$2) },
    Command(
      56, "unlink key...", [.write, .fast], keys: .toEnd("RM delete"), scope: .keys(.sum), .generic,
      since: "4.0.0", "Deletes keys", complexity: "O(N) where N is the number of keys"
    ) { $0.delete($1, &$2) },
    Command(
      57, "dbsize", [.readOnly, .fast], scope: .everyShard(.sum), .server,
      since: "1.0.0", "Returns the number of keys in the selected database",
      complexity: "O(S) where S is the number of shards",
      categories: ["keyspace"]
    ) { $0.size($1, &$2) },
    Command(
      58, "flushall [ASYNC | SYNC]", [.write], scope: .everyShard(.allOK), .server,
      since: "1.0.0", "Deletes all keys of all databases",
      complexity: "O(N) where N is the number of keys",
      categories: ["keyspace", "dangerous"]
    ) { $0.flush($1, &$2) },
    Command(
      59, "flushdb [ASYNC | SYNC]", [.write], scope: .everyShard(.allOK), .server,
      since: "1.0.0", "Deletes all keys of the selected database",
      complexity: "O(N) where N is the number of keys",
      categories: ["keyspace", "dangerous"]
    ) { $0.flush($1, &$2) },
  ]

  private static let iteration: [Command] = [
    Command(
      60, "keys pattern", [.readOnly], scope: .everyShard(.concatenate), .generic,
      since: "1.0.0", "Returns all keys that match a pattern",
      complexity: "O(N) where N is the number of keys", categories: ["dangerous"],
      tips: ["nondeterministic_output_order"]
    ) { $0.keys($1, &$2) },
    Command(
      61, "randomkey", [.readOnly], scope: .everyShard(.anyOne), .generic,
      since: "1.0.0", "Returns a random key",
      tips: ["nondeterministic_output"]
    ) { $0.randomKey($1, &$2) },
    Command(
      62, "scan cursor [MATCH pattern] [COUNT count] [TYPE type]",
      [.readOnly], scope: .scan, .generic,
      since: "2.8.0", "Iterates over the keys with a cursor",
      complexity: "O(1) per call, O(N) for all N keys",
      tips: ["nondeterministic_output", "request_policy:special", "response_policy:special"]
    ) { $0.scan($1, &$2) },
    Command(
      63, "object (ENCODING key | REFCOUNT key | IDLETIME key | FREQ key | HELP)",
      [.readOnly], keys: .object, .generic,
      since: "2.2.3", "Inspects the encoding of a key"
    ) { $0.object($1, &$2) },
    Command(
      69,
      "restore key ttl:integer serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency:integer]",
      [.write, .denyOOM], keys: .one("OW update"), .generic,
      since: "2.6.0", "Creates a key from the payload of DUMP",
      complexity: "O(N) where N is the length of the value", categories: ["dangerous"]
    ) { $0.restore($1, &$2) },
    Command(
      65,
      "sort key [BY pattern] [LIMIT (offset count)] [GET pattern...] [ASC | DESC] [ALPHA] "
        + "[STORE destination]",
      [.write, .denyOOM, .movableKeys], keys: .storing(from: 2, "RO access", "OW update"),
      .generic,
      since: "1.0.0", "Returns or stores the elements of a list or set in order",
      complexity: "O(N log N + M) where N is the number of elements and M that of those returned",
      categories: ["set", "sortedset", "list", "dangerous"]
    ) { $0.sort($1, onlyReads: false, &$2) },
    Command(
      66,
      "sort_ro key [BY pattern] [LIMIT (offset count)] [GET pattern...] [ASC | DESC] [ALPHA]",
      [.readOnly, .movableKeys], keys: .one("RO access"), .generic,
      since: "7.0.0", "Returns the elements of a list or set in order",
      complexity: "O(N log N + M) where N is the number of elements and M that of those returned",
      categories: ["set", "sortedset", "list", "dangerous"]
    ) { $0.sort($1, onlyReads: true, &$2) },
    Command(
      64, "memory (USAGE key [SAMPLES count] | STATS | DOCTOR | PURGE | MALLOC-STATS | HELP)",
      [.readOnly], keys: .object, .server,
      since: "4.0.0", "Returns the memory usage of a key, or of this node"
    ) { $0.memory($1, &$2) },
  ]

  private static let handshake: Flags = [
    .noScript, .loading, .stale, .fast, .noAuth, .allowBusy,
  ]

  private static let connection: [Command] = [
    Command(
      128, "asking", [.fast], scope: .server, .cluster,
      since: "3.0.0", "Accepted for cluster clients; has no effect", categories: ["connection"]),
    Command(
      129, "auth [username] password", handshake, scope: .server, .connection,
      since: "1.0.0", "Authenticates the connection"),
    Command(
      130,
      "client (ID | INFO | GETNAME | SETNAME name | SETINFO (LIB-NAME | LIB-VER) value | LIST "
        + "[filter...] | KILL filter... | UNBLOCK id [TIMEOUT | ERROR] | PAUSE timeout [WRITE | ALL] | "
        + "UNPAUSE | NO-EVICT (ON | OFF) | NO-TOUCH (ON | OFF) | TRACKING (ON | OFF) [option...] | "
        + "CACHING (YES | NO) | TRACKINGINFO | GETREDIR | REPLY (ON | OFF | SKIP) | HELP)",
      [], scope: .server, .connection,
      since: "2.4.0", "Manages client connections"),
    Command(
      131,
      "cluster (SLOTS | SHARDS | NODES | INFO | MYID | KEYSLOT key | COUNTKEYSINSLOT slot | "
        + "GETKEYSINSLOT slot count | MYSHARDID | REPLICAS node-id | SLAVES node-id | LINKS | "
        + "COUNT-FAILURE-REPORTS node-id | SLOT-STATS filter... | SAVECONFIG | HELP)",
      [], scope: .server, .cluster,
      since: "3.0.0", "Describes the cluster, for Redis Cluster clients"),
    Command(
      132,
      "command [COUNT | DOCS [name...] | GETKEYS command argument... | GETKEYSANDFLAGS "
        + "command argument... | INFO [name...] | LIST [FILTERBY (MODULE name | ACLCAT category | "
        + "PATTERN pattern)] | HELP]",
      [.loading, .stale], scope: .server, .server,
      since: "2.8.13", "Describes the commands",
      complexity: "O(N) where N is the number of commands", categories: ["connection"]),
    Command(
      133, "config (GET pattern... | SET (name value)... | RESETSTAT | REWRITE | HELP)",
      [], scope: .server, .server,
      since: "2.0.0", "Reads and changes the configuration"),
    Command(
      134, "echo message", [.loading, .stale, .fast], scope: .server, .connection,
      since: "1.0.0", "Returns its argument"),
    Command(
      135, "hello [protover [AUTH (username password)] [SETNAME clientname]]",
      handshake, scope: .server, .connection,
      since: "6.0.0", "Chooses the protocol version and describes the server"),
    Command(
      136, "info [section...]", [.loading, .stale], scope: .server, .server,
      since: "1.0.0", "Returns statistics about the server", categories: ["dangerous"]),
    Command(
      137, "ping [message]", [.fast], scope: .server, .connection,
      since: "1.0.0", "Returns PONG or its argument"),
    Command(
      138, "quit [ignored...]", handshake, scope: .server, .connection,
      since: "1.0.0", "Closes the connection"),
    Command(
      139, "readonly", [.loading, .stale, .fast], scope: .server, .cluster,
      since: "3.0.0", "Lets a cluster connection read from followers",
      categories: ["connection"]),
    Command(
      140, "readwrite", [.loading, .stale, .fast], scope: .server, .cluster,
      since: "3.0.0", "Undoes READONLY", categories: ["connection"]),
    Command(
      141, "reset", handshake, scope: .server, .connection,
      since: "6.2.0", "Returns the connection to its initial state"),
    Command(
      142, "select index", [.loading, .stale, .fast], scope: .server, .connection,
      since: "1.0.0", "Selects one of the 16 databases"),
    Command(
      143, "time", [.loading, .stale, .fast], scope: .server, .server,
      since: "2.6.0", "Returns the server's clock"),
    Command(
      144, "wait numreplicas timeout:integer", [.noScript], scope: .server, .generic,
      since: "3.0.0", "Returns the number of replicas on which acknowledged writes are durable",
      categories: ["connection"]),
    Command(
      145,
      "cyclades (STATUS | NODES change... | SESSION id | ONCE session request command... | "
        + "ALL command... | CLUSTER subcommand... | EXPORT shard)",
      [], scope: .server, .server,
      since: "7.0.0", "Manages the Cyclades cluster and client sessions"),
    Command(
      277,
      "sentinel (GET-MASTER-ADDR-BY-NAME name | MASTER name | MASTERS | MYID | REPLICAS name | SENTINELS name "
        + "| SLAVES name | GET-PRIMARY-ADDR-BY-NAME name | PRIMARY name | PRIMARIES | CKQUORUM name "
        + "| FAILOVER name | IS-MASTER-DOWN-BY-ADDR ip port epoch runid | RESET pattern "
        + "| IS-PRIMARY-DOWN-BY-ADDR ip port epoch runid | FLUSHCONFIG | PENDING-SCRIPTS | HELP)",
      [.loading, .stale, .fast], scope: .server, .cluster,
      since: "2.8.4", "Gives Redis Sentinel clients an address to connect to",
      categories: ["connection"]),
    Command(
      146, "role", [.noScript, .loading, .stale, .fast], scope: .server, .server,
      since: "2.8.12", "Returns the node's role; every node accepts reads and writes",
      categories: ["admin", "dangerous"]),
    Command(
      147, "slowlog (GET [count:integer] | LEN | RESET | HELP)", [.loading, .stale],
      scope: .server, .server,
      since: "2.2.12", "Reads or resets this node's log of slow commands",
      complexity: "O(N) where N is the number of entries"),
    Command(
      148, "monitor", [.noScript, .loading, .stale], scope: .server, .server,
      since: "1.0.0", "Streams every command that clients send",
      categories: ["admin", "dangerous"]),
    Command(
      278, "debug subcommand [arg...]", [.noScript, .loading, .stale], scope: .server, .server,
      since: "1.0.0", "Accepts and ignores the subcommands that Redis test suites use",
      categories: ["admin", "dangerous"]),
    Command(
      149,
      "latency (HISTOGRAM [command...] | LATEST | HISTORY event | GRAPH event | DOCTOR | "
        + "RESET [event...] | HELP)",
      [.noScript, .loading, .stale], scope: .server, .server,
      since: "2.8.13", "Reports the latency of commands on this node",
      complexity: "O(N) where N is the number of commands"),
  ]
}

extension Command.KeySpec {
  static func one(_ use: String) -> Self {
    Self(first: 1, last: 1, step: 1, uses: [use])
  }

  static func two(_ first: String, _ second: String) -> Self {
    Self(first: 1, last: 2, step: 1, uses: [first, second])
  }

  static func toEnd(_ use: String, last: Int = -1, step: Int = 1) -> Self {
    Self(first: 1, last: last, step: step, uses: [use])
  }

  /// A destination key, then source keys up to the end.
  static func storing(_ target: String, _ sources: String) -> Self {
    Self(first: 1, last: -1, step: 1, uses: [target, sources])
  }

  /// As many keys as the argument at a position says.
  static func counted(at count: Int, _ uses: String..., storing: Bool = false) -> Self {
    let first = storing ? 1 : 0
    return Self(first: first, last: first, step: first, count: count, uses: uses)
  }

  /// A source key first, and a destination after STORE or STOREDIST, from some argument on.
  static func storing(from start: Int, _ source: String, _ targets: String...) -> Self {
    Self(first: 1, last: 1, step: 1, uses: [source] + targets, store: start)
  }

  /// The key after a subcommand.
  static let object = Self(first: 2, last: 2, step: 1, uses: ["RO"])
}
