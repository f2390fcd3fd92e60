extension Command {
  /// The commands of lists.
  static let lists: [Command] = [
    Command(
      170, "blmove source destination (LEFT | RIGHT) (LEFT | RIGHT) timeout",
      [.write, .denyOOM, .noScript, .blocking],
      keys: .two("RW access delete", "RW insert"), .list,
      since: "6.2.0", "Moves an element from one list to another; blocks if there is none",
      complexity: "O(log N)"
    ) { $0.moveBlocking($1, &$2) },
    Command(
      171, "blmpop timeout numkeys key... (LEFT | RIGHT) [COUNT count]",
      [.write, .blocking, .movableKeys],
      keys: .counted(at: 2, "RW access delete"), .list,
      since: "7.0.0", "Pops elements from the first list that has any; blocks if there is none",
      complexity: "O(K + M log N) where K is the number of keys and M of elements returned"
    ) { $0.popManyBlocking($1, &$2) },
    Command(
      172, "blpop key... timeout",
      [.write, .noScript, .blocking], keys: .toEnd("RW access delete", last: -2),
      .list,
      since: "2.0.0",
      "Pops the first element of the first list that has any; blocks if there is none",
      complexity: "O(K + log N) where K is the number of keys"
    ) { $0.popFirst($1, .left, &$2) },
    Command(
      173, "brpop key... timeout",
      [.write, .noScript, .blocking], keys: .toEnd("RW access delete", last: -2),
      .list,
      since: "2.0.0",
      "Pops the last element of the first list that has any; blocks if there is none",
      complexity: "O(K + log N) where K is the number of keys"
    ) { $0.popFirst($1, .right, &$2) },
    Command(
      174, "brpoplpush source destination timeout", [.write, .denyOOM, .noScript, .blocking],
      keys: .two("RW access delete", "RW insert"), .list,
      since: "2.2.0",
      "Moves the last element of one list to the front of another; blocks if there is none",
      complexity: "O(log N)",
      replacement: ("`BLMOVE` with the `RIGHT` and `LEFT` arguments", "6.2.0")
    ) { $0.rotateBlocking($1, &$2) },
    Command(
      175, "lindex key index", [.readOnly], keys: .one("RO access"), .list,
      since: "1.0.0", "Returns the element of a list at an index",
      complexity: "O(log N) where N is the length of the list"
    ) { $0.listIndex($1, &$2) },
    Command(
      176, "linsert key (BEFORE | AFTER) pivot element",
      [.write, .denyOOM], keys: .one("RW insert"), .list,
      since: "2.2.0", "Inserts an element before or after another",
      complexity: "O(N) where N is the length of the list"
    ) { $0.listInsert($1, &$2) },
    Command(
      177, "llen key", [.readOnly, .fast], keys: .one("RO"), .list,
      since: "1.0.0", "Returns the length of a list",
      complexity: "O(1)"
    ) { $0.listLength($1, &$2) },
    Command(
      178, "lmove source destination (LEFT | RIGHT) (LEFT | RIGHT)",
      [.write, .denyOOM], keys: .two("RW access delete", "RW insert"), .list,
      since: "6.2.0", "Moves an element from one list to another",
      complexity: "O(log N)"
    ) { $0.move($1, &$2) },
    Command(
      179, "lmpop numkeys key... (LEFT | RIGHT) [COUNT count]",
      [.write, .movableKeys], keys: .counted(at: 1, "RW access delete"), .list,
      since: "7.0.0", "Pops elements from the first list that has any",
      complexity: "O(K + M log N) where K is the number of keys and M of elements returned"
    ) { $0.popMany($1, &$2) },
    Command(
      180, "lpop key [count]", [.write, .fast], keys: .one("RW access delete"), .list,
      since: "1.0.0", "Returns and removes the first elements of a list",
      complexity: "O(M log N) where M is the number of elements returned"
    ) { $0.pop($1, .left, &$2) },
    Command(
      181, "lpos key element [RANK rank] [COUNT num-matches] [MAXLEN len]",
      [.readOnly], keys: .one("RO access"), .list,
      since: "6.0.6", "Returns the indices of matching elements of a list",
      complexity: "O(N) where N is the length of the list"
    ) { $0.listPosition($1, &$2) },
    Command(
      182, "lpush key element...", [.write, .denyOOM, .fast], keys: .one("RW insert"), .list,
      since: "1.0.0", "Prepends elements to a list, creating it if needed",
      complexity: "O(M log N) where M is the number of elements given"
    ) { $0.push($1, .left, &$2) },
    Command(
      183, "lpushx key element...", [.write, .denyOOM, .fast], keys: .one("RW insert"), .list,
      since: "2.2.0", "Prepends elements to a list if it exists",
      complexity: "O(M log N) where M is the number of elements given"
    ) { $0.push($1, .left, ifThere: true, &$2) },
    Command(
      184, "lrange key start stop", [.readOnly], keys: .one("RO access"), .list,
      since: "1.0.0", "Returns a range of a list",
      complexity: "O(log N + M) where M is the number of elements returned"
    ) { $0.listRange($1, &$2) },
    Command(
      185, "lrem key count element", [.write], keys: .one("RW delete"), .list,
      since: "1.0.0", "Removes elements that match",
      complexity: "O(N + M log N) where M is the number of elements removed"
    ) { $0.listRemove($1, &$2) },
    Command(
      186, "lset key index element", [.write, .denyOOM], keys: .one("RW update"), .list,
      since: "1.0.0", "Replaces the element of a list at an index",
      complexity: "O(N) where N is the length of the list"
    ) { $0.listSet($1, &$2) },
    Command(
      187, "ltrim key start stop", [.write], keys: .one("RW delete"), .list,
      since: "1.0.0", "Trims a list to a range",
      complexity: "O(M log N) where M is the number of elements removed"
    ) { $0.listTrim($1, &$2) },
    Command(
      188, "rpop key [count]", [.write, .fast], keys: .one("RW access delete"), .list,
      since: "1.0.0", "Returns and removes the last elements of a list",
      complexity: "O(M log N) where M is the number of elements returned"
    ) { $0.pop($1, .right, &$2) },
    Command(
      189, "rpoplpush source destination",
      [.write, .denyOOM], keys: .two("RW access delete", "RW insert"), .list,
      since: "1.2.0", "Moves the last element of one list to the front of another",
      complexity: "O(log N)",
      replacement: ("`LMOVE` with the `RIGHT` and `LEFT` arguments", "6.2.0")
    ) { $0.rotate($1, &$2) },
    Command(
      190, "rpush key element...", [.write, .denyOOM, .fast], keys: .one("RW insert"), .list,
      since: "1.0.0", "Appends elements to a list, creating it if needed",
      complexity: "O(M log N) where M is the number of elements given"
    ) { $0.push($1, .right, &$2) },
    Command(
      191, "rpushx key element...", [.write, .denyOOM, .fast], keys: .one("RW insert"), .list,
      since: "2.2.0", "Appends elements to a list if it exists",
      complexity: "O(M log N) where M is the number of elements given"
    ) { $0.push($1, .right, ifThere: true, &$2) },
  ]
}
