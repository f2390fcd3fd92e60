extension Command {
  /// The commands of sets.
  static let sets: [Command] = [
    Command(
      200, "sadd key member...", [.write, .denyOOM, .fast], keys: .one("RW insert"), .set,
      since: "1.0.0", "Adds members to a set, creating it if needed",
      complexity: "O(M log N) where M is the number of members given"
    ) { $0.setAdd($1, &$2) },
    Command(
      201, "scard key", [.readOnly, .fast], keys: .one("RO"), .set,
      since: "1.0.0", "Returns the number of members of a set",
      complexity: "O(1)"
    ) { $0.setCount($1, &$2) },
    Command(
      202, "sdiff key...", [.readOnly], keys: .toEnd("RO access"), .set,
      since: "1.0.0", "Returns the difference between the first set and the others",
      complexity: "O(N K log N) where N is the size of the first of K sets",
      tips: ["nondeterministic_output_order"]
    ) { $0.combineSets($1, .difference, &$2) },
    Command(
      203, "sdiffstore destination key...",
      [.write, .denyOOM], keys: .storing("OW update", "RO access"), .set,
      since: "1.0.0", "Stores the difference between the first set and the others",
      complexity: "O(N K log N) where N is the size of the first of K sets"
    ) { $0.storeSets($1, .difference, &$2) },
    Command(
      204, "sinter key...", [.readOnly], keys: .toEnd("RO access"), .set,
      since: "1.0.0", "Returns the intersection of sets",
      complexity: "O(N K log N) where N is the size of the smallest of K sets",
      tips: ["nondeterministic_output_order"]
    ) { $0.combineSets($1, .intersection, &$2) },
    Command(
      205, "sintercard numkeys key... [LIMIT limit]",
      [.readOnly, .movableKeys], keys: .counted(at: 1, "RO access"), .set,
      since: "7.0.0", "Returns the size of the intersection of sets",
      complexity: "O(N K log N) where N is the size of the smallest of K sets"
    ) { $0.countIntersection($1, &$2) },
    Command(
      206, "sinterstore destination key...",
      [.write, .denyOOM], keys: .storing("OW update", "RO access"), .set,
      since: "1.0.0", "Stores the intersection of sets",
      complexity: "O(N K log N) where N is the size of the smallest of K sets"
    ) { $0.storeSets($1, .intersection, &$2) },
    Command(
      207, "sismember key member", [.readOnly, .fast], keys: .one("RO"), .set,
      since: "1.0.0", "Returns whether a set has a member",
      complexity: "O(log N)"
    ) { $0.setContains($1, &$2) },
    Command(
      208, "smembers key", [.readOnly], keys: .one("RO access"), .set,
      since: "1.0.0", "Returns all members of a set",
      complexity: "O(N) where N is the number of members",
      tips: ["nondeterministic_output_order"]
    ) { $0.setMembers($1, &$2) },
    Command(
      209, "smismember key member...", [.readOnly, .fast], keys: .one("RO access"), .set,
      since: "6.2.0", "Returns whether a set has each of the given members",
      complexity: "O(M log N) where M is the number of members given"
    ) { $0.setContainsMany($1, &$2) },
    Command(
      210, "smove source destination member",
      [.write, .fast], keys: .two("RW access delete", "RW insert"), .set,
      since: "1.0.0", "Moves a member from one set to another",
      complexity: "O(log N)"
    ) { $0.setMove($1, &$2) },
    Command(
      211, "spop key [count]", [.write, .fast], keys: .one("RW access delete"), .set,
      since: "1.0.0", "Returns and removes random members of a set",
      complexity: "O(M log N) where M is the number of members returned",
      tips: ["nondeterministic_output"]
    ) { $0.setPop($1, &$2) },
    Command(
      212, "srandmember key [count]", [.readOnly], keys: .one("RO access"), .set,
      since: "1.0.0", "Returns random members of a set",
      complexity: "O(M log N) where M is the number of members returned",
      tips: ["nondeterministic_output"]
    ) { $0.setRandom($1, &$2) },
    Command(
      213, "srem key member...", [.write, .fast], keys: .one("RW delete"), .set,
      since: "1.0.0", "Removes members of a set, and the set with its last member",
      complexity: "O(M log N) where M is the number of members given"
    ) { $0.setRemove($1, &$2) },
    Command(
      214, "sscan key cursor [MATCH pattern] [COUNT count]",
      [.readOnly], keys: .one("RO access"), .set,
      since: "2.8.0", "Iterates over the members of a set with a cursor",
      complexity: "O(1) per call, O(N) for all N members",
      tips: ["nondeterministic_output"]
    ) { $0.scanSet($1, &$2) },
    Command(
      215, "sunion key...", [.readOnly], keys: .toEnd("RO access"), .set,
      since: "1.0.0", "Returns the union of sets",
      complexity: "O(N K log N) where N is the total size of the K sets",
      tips: ["nondeterministic_output_order"]
    ) { $0.combineSets($1, .union, &$2) },
    Command(
      216, "sunionstore destination key...",
      [.write, .denyOOM], keys: .storing("OW update", "RO access"), .set,
      since: "1.0.0", "Stores the union of sets",
      complexity: "O(N K log N) where N is the total size of the K sets"
    ) { $0.storeSets($1, .union, &$2) },
  ]
}
