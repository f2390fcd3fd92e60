extension Command {
  /// The HyperLogLog commands.
  static let hyperLogLogs: [Command] = [
    Command(
      110, "pfadd key [element...]", [.write, .denyOOM, .fast], keys: .one("RW insert"),
      .hyperloglog,
      since: "2.8.9", "Counts elements, each once however often it comes"
    ) { $0.addToSketch($1, &$2) },
    Command(
      111, "pfcount key...", [.readOnly], keys: .toEnd("RW access"), .hyperloglog,
      since: "2.8.9", "Returns about how many different elements were counted",
      complexity: "O(N) where N is the number of keys"
    ) { $0.countSketches($1, &$2) },
    Command(
      112, "pfmerge destkey:key [sourcekey:key...]", [.write, .denyOOM],
      keys: .storing("RW access insert", "RO access"), .hyperloglog,
      since: "2.8.9", "Stores what several keys counted together",
      complexity: "O(N) where N is the number of keys"
    ) { $0.mergeSketches($1, &$2) },
  ]
}
