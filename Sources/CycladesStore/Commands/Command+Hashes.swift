extension Command {
  private static let fieldList = "FIELDS (numfields:integer field...)"
  private static let fieldTimes =
    "EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds"
  private static let perField =
    "O(N log F) where N is the number of fields given and F the size of the hash"

  /// The commands of hashes.
  static let hashes: [Command] = [
    Command(
      150, "hdel key field...", [.write, .fast], keys: .one("RW delete"), .hash,
      since: "2.0.0", "Deletes fields of a hash, and the hash with its last field",
      complexity: perField
    ) { $0.hashDelete($1, &$2) },
    Command(
      151, "hexists key field", [.readOnly, .fast], keys: .one("RO"), .hash,
      since: "2.0.0", "Returns whether a hash has a field",
      complexity: "O(log F) where F is the number of fields"
    ) { $0.hashExists($1, &$2) },
    Command(
      152, "hget key field", [.readOnly, .fast], keys: .one("RO access"), .hash,
      since: "2.0.0", "Returns the value of a field of a hash",
      complexity: "O(log F) where F is the number of fields"
    ) { $0.hashGet($1, &$2) },
    Command(
      153, "hgetall key", [.readOnly], keys: .one("RO access"), .hash,
      since: "2.0.0", "Returns all fields of a hash and their values",
      complexity: "O(F) where F is the number of fields",
      tips: ["nondeterministic_output_order"]
    ) { $0.hashAll($1, &$2) },
    Command(
      154, "hincrby key field increment",
      [.write, .denyOOM, .fast], keys: .one("RW access update"), .hash,
      since: "2.0.0", "Adds a number to the integer value of a field",
      complexity: "O(log F) where F is the number of fields"
    ) { $0.hashIncrement($1, &$2) },
    Command(
      155, "hincrbyfloat key field increment:double",
      [.write, .denyOOM, .fast], keys: .one("RW access update"), .hash,
      since: "2.6.0", "Adds a number to the floating point value of a field",
      complexity: "O(log F) where F is the number of fields"
    ) { $0.hashIncrementByFloat($1, &$2) },
    Command(
      156, "hkeys key", [.readOnly], keys: .one("RO access"), .hash,
      since: "2.0.0", "Returns all fields of a hash",
      complexity: "O(F) where F is the number of fields",
      tips: ["nondeterministic_output_order"]
    ) { $0.hashFields($1, &$2) },
    Command(
      157, "hlen key", [.readOnly, .fast], keys: .one("RO"), .hash,
      since: "2.0.0", "Returns the number of fields of a hash",
      complexity: "O(1)"
    ) { $0.hashLength($1, &$2) },
    Command(
      158, "hmget key field...", [.readOnly, .fast], keys: .one("RO access"), .hash,
      since: "2.0.0", "Returns the values of fields of a hash",
      complexity: perField
    ) { $0.hashGetMany($1, &$2) },
    Command(
      159, "hmset key (field value)...", [.write, .denyOOM, .fast], keys: .one("RW update"), .hash,
      since: "2.0.0", "Sets the values of fields of a hash",
      complexity: perField,
      replacement: ("`HSET` with multiple field-value pairs", "4.0.0")
    ) { $0.hashSetMany($1, &$2) },
    Command(
      160, "hrandfield key [count [WITHVALUES]]", [.readOnly], keys: .one("RO access"), .hash,
      since: "6.2.0", "Returns random fields of a hash",
      complexity: "O(N log F) where N is the number of fields returned and F the size of the hash",
      tips: ["nondeterministic_output"]
    ) { $0.hashRandom($1, &$2) },
    Command(
      161, "hscan key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
      [.readOnly], keys: .one("RO access"), .hash,
      since: "2.8.0", "Iterates over the fields of a hash with a cursor",
      complexity: "O(1) per call, O(F) for all F fields",
      tips: ["nondeterministic_output"]
    ) { $0.scanHash($1, &$2) },
    Command(
      162, "hset key (field value)...", [.write, .denyOOM, .fast], keys: .one("RW update"), .hash,
      since: "2.0.0", "Sets the values of fields of a hash and counts the new ones",
      complexity: perField
    ) { $0.hashSet($1, &$2) },
    Command(
      163, "hsetnx key field value", [.write, .denyOOM, .fast], keys: .one("RW insert"), .hash,
      since: "2.0.0", "Sets the value of a field if the field does not exist",
      complexity: "O(log F) where F is the number of fields"
    ) { $0.hashSetIfMissing($1, &$2) },
    Command(
      164, "hstrlen key field", [.readOnly, .fast], keys: .one("RO"), .hash,
      since: "3.2.0", "Returns the length of the value of a field",
      complexity: "O(log F) where F is the number of fields"
    ) { $0.hashFieldLength($1, &$2) },
    Command(
      165, "hvals key", [.readOnly], keys: .one("RO access"), .hash,
      since: "2.0.0", "Returns all values of a hash",
      complexity: "O(F) where F is the number of fields",
      tips: ["nondeterministic_output_order"]
    ) { $0.hashValues($1, &$2) },
    Command(
      340, "hexpire key seconds [NX | XX | GT | LT] \(fieldList)",
      [.write, .fast], keys: .one("RW update"), .hash,
      since: "7.4.0", "Sets the TTLs of fields in seconds",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashExpire($1, .seconds, .relative, &$2) },
    Command(
      341, "hpexpire key milliseconds [NX | XX | GT | LT] \(fieldList)",
      [.write, .fast], keys: .one("RW update"), .hash,
      since: "7.4.0", "Sets the TTLs of fields in milliseconds",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashExpire($1, .milliseconds, .relative, &$2) },
    Command(
      342, "hexpireat key unix-time-seconds [NX | XX | GT | LT] \(fieldList)",
      [.write, .fast], keys: .one("RW update"), .hash,
      since: "7.4.0", "Sets the expiry times of fields in Unix seconds",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashExpire($1, .seconds, .absolute, &$2) },
    Command(
      343, "hpexpireat key unix-time-milliseconds [NX | XX | GT | LT] \(fieldList)",
      [.write, .fast], keys: .one("RW update"), .hash,
      since: "7.4.0", "Sets the expiry times of fields in Unix milliseconds",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashExpire($1, .milliseconds, .absolute, &$2) },
    Command(
      344, "httl key \(fieldList)",
      [.readOnly, .fast], keys: .one("RO access"), .hash,
      since: "7.4.0", "Returns the TTLs of fields in seconds",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashExpiry($1, .seconds, .relative, &$2) },
    Command(
      345, "hpttl key \(fieldList)",
      [.readOnly, .fast], keys: .one("RO access"), .hash,
      since: "7.4.0", "Returns the TTLs of fields in milliseconds",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashExpiry($1, .milliseconds, .relative, &$2) },
    Command(
      346, "hexpiretime key \(fieldList)",
      [.readOnly, .fast], keys: .one("RO access"), .hash,
      since: "7.4.0", "Returns the expiry times of fields in Unix seconds",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashExpiry($1, .seconds, .absolute, &$2) },
    Command(
      347, "hpexpiretime key \(fieldList)",
      [.readOnly, .fast], keys: .one("RO access"), .hash,
      since: "7.4.0", "Returns the expiry times of fields in Unix milliseconds",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashExpiry($1, .milliseconds, .absolute, &$2) },
    Command(
      348, "hpersist key \(fieldList)",
      [.write, .fast], keys: .one("RW update"), .hash,
      since: "7.4.0", "Removes the TTLs of fields",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashPersist($1, &$2) },
    Command(
      349, "hgetex key [\(fieldTimes) | PERSIST] \(fieldList)",
      [.write, .fast], keys: .one("RW access update"), .hash,
      since: "8.0.0", "Returns the values of fields and sets or removes their TTLs",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashGetAndExpire($1, &$2) },
    Command(
      350,
      "hsetex key [NX | XX] [FNX | FXX] [\(fieldTimes) | KEEPTTL] "
        + "FIELDS (numfields:integer (field value)...)",
      [.write, .denyOOM, .fast], keys: .one("RW insert"), .hash,
      since: "8.0.0", "Sets the values of fields and their TTLs",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashSetAndExpire($1, &$2) },
    Command(
      351, "hgetdel key \(fieldList)",
      [.write, .fast], keys: .one("RW access delete"), .hash,
      since: "8.0.0", "Returns the values of fields and deletes the fields",
      needs: .fieldTTLs, complexity: perField
    ) { $0.hashGetAndDelete($1, &$2) },
  ]
}
