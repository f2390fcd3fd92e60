extension Command {
  /// The HyperLogLog commands.
  static let hyperLogLogs: [Command] = [
    Command(
      110, "pfadd key [element...]", [.write, .denyOOM, .fast], keys: .one("RW insert"),
      .hyperloglog,
      since: "2.8.9", "Adds elements to a HyperLogLog"
    ) { $0.addToSketch($1, &$2) },
    Command(
      111, "pfcount key...", [.readOnly], keys: .toEnd("RW access"), .hyperloglog,
      since: "2.8.9", "Estimates the number of distinct elements in HyperLogLogs",
      complexity: "O(N) where N is the number of keys"
    ) { $0.countSketches($1, &$2) },
    Command(
      112, "pfmerge destkey:key [sourcekey:key...]", [.write, .denyOOM],
      keys: .storing("RW access insert", "RO access"), .hyperloglog,
      since: "2.8.9", "Merges HyperLogLogs into one",
      complexity: "O(N) where N is the number of keys"
    ) { $0.mergeSketches($1, &$2) },
  ]
}
