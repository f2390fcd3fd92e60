extension Command {
  /// The commands of sorted sets.
  static let sortedSets: [Command] = [
    Command(
      220, "bzmpop timeout numkeys key... (MIN | MAX) [COUNT count]",
      [.write, .blocking, .movableKeys],
      keys: .counted(at: 2, "RW access delete"), .sortedSet,
      since: "7.0.0",
      "Pops members from the first sorted set that has any; blocks if there is none",
      complexity: "O(K + M log N) where K is the number of keys and M of members returned"
    ) { $0.sortedPopManyBlocking($1, &$2) },
    Command(
      221, "bzpopmax key... timeout", [.write, .noScript, .fast, .blocking],
      keys: .toEnd("RW access delete", last: -2), .sortedSet,
      since: "5.0.0", "Pops the member with the highest score; blocks if there is none",
      complexity: "O(log N)"
    ) { $0.sortedPopFirst($1, isMax: true, &$2) },
    Command(
      222, "bzpopmin key... timeout", [.write, .noScript, .fast, .blocking],
      keys: .toEnd("RW access delete", last: -2), .sortedSet,
      since: "5.0.0", "Pops the member with the lowest score; blocks if there is none",
      complexity: "O(log N)"
    ) { $0.sortedPopFirst($1, isMax: false, &$2) },
    Command(
      223, "zadd key [NX | XX] [GT | LT] [CH] [INCR] (score member)...",
      [.write, .denyOOM, .fast], keys: .one("RW update"), .sortedSet,
      since: "1.2.0", "Adds members to a sorted set, or changes their scores",
      complexity: "O(M log N) where M is the number of members given"
    ) { $0.sortedAdd($1, &$2) },
    Command(
      224, "zcard key", [.readOnly, .fast], keys: .one("RO"), .sortedSet,
      since: "1.2.0", "Returns the number of members of a sorted set",
      complexity: "O(1)"
    ) { $0.sortedCount($1, &$2) },
    Command(
      225, "zcount key min:double max:double",
      [.readOnly, .fast], keys: .one("RO access"), .sortedSet,
      since: "2.0.0", "Counts the members in a range of scores",
      complexity: "O(log N)"
    ) { $0.sortedCountRange($1, .score, &$2) },
    Command(
      226, "zdiff numkeys key... [WITHSCORES]",
      [.readOnly, .movableKeys], keys: .counted(at: 1, "RO access"), .sortedSet,
      since: "6.2.0", "Returns the difference between the first sorted set and the others",
      complexity: "O(N K log N) where N is the size of the first of K sets"
    ) { $0.combineSorted($1, .difference, &$2) },
    Command(
      227, "zdiffstore destination numkeys key...", [.write, .denyOOM, .movableKeys],
      keys: .counted(at: 2, "OW update", "RO access", storing: true), .sortedSet,
      since: "6.2.0", "Stores the difference between the first sorted set and the others",
      complexity: "O(N K log N) where N is the size of the first of K sets"
    ) { $0.storeSorted($1, .difference, &$2) },
    Command(
      228, "zincrby key increment member",
      [.write, .denyOOM, .fast], keys: .one("RW access update"), .sortedSet,
      since: "1.2.0", "Adds a number to the score of a member",
      complexity: "O(log N)"
    ) { $0.sortedAdd($1, increments: true, &$2) },
    Command(
      229, "zinter numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX)] [WITHSCORES]",
      [.readOnly, .movableKeys], keys: .counted(at: 1, "RO access"), .sortedSet,
      since: "6.2.0", "Returns the intersection of sorted sets",
      complexity: "O(N K log N) where N is the size of the smallest of K sets"
    ) { $0.combineSorted($1, .intersection, &$2) },
    Command(
      230, "zintercard numkeys key... [LIMIT limit]",
      [.readOnly, .movableKeys], keys: .counted(at: 1, "RO access"),
      .sortedSet,
      since: "7.0.0", "Returns the size of the intersection of sorted sets",
      complexity: "O(N K log N) where N is the size of the smallest of K sets"
    ) { $0.countSortedIntersection($1, &$2) },
    Command(
      231,
      "zinterstore destination numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | "
        + "MAX)]",
      [.write, .denyOOM, .movableKeys],
      keys: .counted(at: 2, "OW update", "RO access", storing: true), .sortedSet,
      since: "2.0.0", "Stores the intersection of sorted sets",
      complexity: "O(N K log N) where N is the size of the smallest of K sets"
    ) { $0.storeSorted($1, .intersection, &$2) },
    Command(
      232, "zlexcount key min max", [.readOnly, .fast], keys: .one("RO access"), .sortedSet,
      since: "2.8.9", "Counts the members in a lexicographic range",
      complexity: "O(log N)"
    ) { $0.sortedCountRange($1, .lex, &$2) },
    Command(
      233, "zmpop numkeys key... (MIN | MAX) [COUNT count]",
      [.write, .movableKeys], keys: .counted(at: 1, "RW access delete"),
      .sortedSet,
      since: "7.0.0", "Pops members from the first sorted set that has any",
      complexity: "O(K + M log N) where K is the number of keys and M of members returned"
    ) { $0.sortedPopMany($1, &$2) },
    Command(
      234, "zmscore key member...", [.readOnly, .fast], keys: .one("RO access"), .sortedSet,
      since: "6.2.0", "Returns the scores of members",
      complexity: "O(M log N) where M is the number of members given"
    ) { $0.sortedScores($1, &$2) },
    Command(
      235, "zpopmax key [count]", [.write, .fast], keys: .one("RW access delete"), .sortedSet,
      since: "5.0.0", "Returns and removes the members with the highest scores",
      complexity: "O(M log N) where M is the number of members returned"
    ) { $0.sortedPop($1, isMax: true, &$2) },
    Command(
      236, "zpopmin key [count]", [.write, .fast], keys: .one("RW access delete"), .sortedSet,
      since: "5.0.0", "Returns and removes the members with the lowest scores",
      complexity: "O(M log N) where M is the number of members returned"
    ) { $0.sortedPop($1, isMax: false, &$2) },
    Command(
      237, "zrandmember key [count [WITHSCORES]]", [.readOnly], keys: .one("RO access"), .sortedSet,
      since: "6.2.0", "Returns random members of a sorted set",
      complexity: "O(M log N) where M is the number of members returned",
      tips: ["nondeterministic_output"]
    ) { $0.sortedRandom($1, &$2) },
    Command(
      238,
      "zrange key start:string stop:string [BYSCORE | BYLEX] [REV] [LIMIT (offset count)] "
        + "[WITHSCORES]",
      [.readOnly], keys: .one("RO access"), .sortedSet,
      since: "1.2.0", "Returns a range of a sorted set",
      complexity: "O(log N + M) where M is the number of members returned"
    ) { $0.sortedRange($1, nil, isReversed: nil, &$2) },
    Command(
      239, "zrangebylex key min max [LIMIT (offset count)]",
      [.readOnly], keys: .one("RO access"), .sortedSet,
      since: "2.8.9", "Returns the members in a lexicographic range",
      complexity: "O(log N + M) where M is the number of members returned",
      replacement: ("`ZRANGE` with the `BYLEX` argument", "6.2.0")
    ) { $0.sortedRange($1, .lex, isReversed: false, &$2) },
    Command(
      240, "zrangebyscore key min:double max:double [WITHSCORES] [LIMIT (offset count)]",
      [.readOnly], keys: .one("RO access"), .sortedSet,
      since: "1.0.5", "Returns the members in a range of scores",
      complexity: "O(log N + M) where M is the number of members returned",
      replacement: ("`ZRANGE` with the `BYSCORE` argument", "6.2.0")
    ) { $0.sortedRange($1, .score, isReversed: false, &$2) },
    Command(
      241, "zrangestore dst src min max [BYSCORE | BYLEX] [REV] [LIMIT (offset count)]",
      [.write, .denyOOM], keys: .two("OW update", "RO access"), .sortedSet,
      since: "6.2.0", "Stores a range of a sorted set",
      complexity: "O(M log N) where M is the number of members stored"
    ) { $0.sortedRangeStore($1, &$2) },
    Command(
      242, "zrank key member [WITHSCORE]", [.readOnly, .fast], keys: .one("RO access"), .sortedSet,
      since: "2.0.0", "Returns the rank of a member, counted from the lowest score",
      complexity: "O(log N)"
    ) { $0.sortedRank($1, isReversed: false, &$2) },
    Command(
      243, "zrem key member...", [.write, .fast], keys: .one("RW delete"), .sortedSet,
      since: "1.2.0", "Removes members of a sorted set, and the set with its last member",
      complexity: "O(M log N) where M is the number of members given"
    ) { $0.sortedRemove($1, &$2) },
    Command(
      244, "zremrangebylex key min max", [.write], keys: .one("RW delete"), .sortedSet,
      since: "2.8.9", "Removes the members in a lexicographic range",
      complexity: "O(M log N) where M is the number of members removed"
    ) { $0.sortedRemoveRange($1, .lex, &$2) },
    Command(
      245, "zremrangebyrank key start stop", [.write], keys: .one("RW delete"), .sortedSet,
      since: "2.0.0", "Removes the members in a range of ranks",
      complexity: "O(M log N) where M is the number of members removed"
    ) { $0.sortedRemoveRange($1, .rank, &$2) },
    Command(
      246, "zremrangebyscore key min:double max:double",
      [.write], keys: .one("RW delete"), .sortedSet,
      since: "1.2.0", "Removes the members in a range of scores",
      complexity: "O(M log N) where M is the number of members removed"
    ) { $0.sortedRemoveRange($1, .score, &$2) },
    Command(
      247, "zrevrange key start stop [WITHSCORES]",
      [.readOnly], keys: .one("RO access"), .sortedSet,
      since: "1.2.0", "Returns a range of a sorted set, highest scores first",
      complexity: "O(log N + M) where M is the number of members returned",
      replacement: ("`ZRANGE` with the `REV` argument", "6.2.0")
    ) { $0.sortedRange($1, .rank, isReversed: true, &$2) },
    Command(
      248, "zrevrangebylex key max min [LIMIT (offset count)]",
      [.readOnly], keys: .one("RO access"), .sortedSet,
      since: "2.8.9", "Returns the members in a lexicographic range, in reverse order",
      complexity: "O(log N + M) where M is the number of members returned",
      replacement: ("`ZRANGE` with the `REV` and `BYLEX` arguments", "6.2.0")
    ) { $0.sortedRange($1, .lex, isReversed: true, &$2) },
    Command(
      249, "zrevrangebyscore key max:double min:double [WITHSCORES] [LIMIT (offset count)]",
      [.readOnly], keys: .one("RO access"), .sortedSet,
      since: "2.2.0", "Returns the members in a range of scores, highest first",
      complexity: "O(log N + M) where M is the number of members returned",
      replacement: ("`ZRANGE` with the `REV` and `BYSCORE` arguments", "6.2.0")
    ) { $0.sortedRange($1, .score, isReversed: true, &$2) },
    Command(
      250, "zrevrank key member [WITHSCORE]", [.readOnly, .fast], keys: .one("RO access"),
      .sortedSet,
      since: "2.0.0",
      "Returns the rank of a member, counted from the highest score",
      complexity: "O(log N)"
    ) { $0.sortedRank($1, isReversed: true, &$2) },
    Command(
      251, "zscan key cursor [MATCH pattern] [COUNT count]",
      [.readOnly], keys: .one("RO access"), .sortedSet,
      since: "2.8.0", "Iterates over the members of a sorted set with a cursor",
      complexity: "O(1) per call, O(N) for all N members",
      tips: ["nondeterministic_output"]
    ) { $0.scanSortedSet($1, &$2) },
    Command(
      252, "zscore key member", [.readOnly, .fast], keys: .one("RO access"), .sortedSet,
      since: "1.2.0", "Returns the score of a member",
      complexity: "O(log N)"
    ) { $0.sortedScore($1, &$2) },
    Command(
      253, "zunion numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX)] [WITHSCORES]",
      [.readOnly, .movableKeys], keys: .counted(at: 1, "RO access"), .sortedSet,
      since: "6.2.0", "Returns the union of sorted sets",
      complexity: "O(N K log N) where N is the total size of the K sets"
    ) { $0.combineSorted($1, .union, &$2) },
    Command(
      254,
      "zunionstore destination numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | "
        + "MAX)]",
      [.write, .denyOOM, .movableKeys],
      keys: .counted(at: 2, "OW update", "RO access", storing: true), .sortedSet,
      since: "2.0.0", "Stores the union of sorted sets",
      complexity: "O(N K log N) where N is the total size of the K sets"
    ) { $0.storeSorted($1, .union, &$2) },
  ]
}

extension Command {
  /// ZRANK and ZREVRANK before cluster version 3, by code. They differ in arity, which scripts and
  /// transactions check before a handler runs.
  static let version2Ranks: [UInt16: Command] = Dictionary(
    uniqueKeysWithValues: all.filter { ["zrank", "zrevrank"].contains($0.name) }.map { new in
      let old = Command(
        new.code, "\(new.name) key member", new.flags, keys: new.keys, new.group, since: new.since,
        new.summary, run: new.run)
      return (new.code, old)
    })
}
