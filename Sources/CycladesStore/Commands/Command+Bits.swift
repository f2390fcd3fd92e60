extension Command {
  /// The bitmap commands.
  static let bitmaps: [Command] = [
    Command(
      23, "bitcount key [start [end [BYTE | BIT]]]", [.readOnly], keys: .one("RO access"), .bitmap,
      since: "2.6.0", "Counts the set bits of a string",
      complexity: "O(N) where N is the length of the value"
    ) { $0.countBits($1, &$2) },
    Command(
      28,
      "bitfield key [GET (encoding offset) | ([OVERFLOW (WRAP | SAT | FAIL)] "
        + "(SET (encoding offset value:integer) | INCRBY (encoding offset increment)))]...",
      [.write, .denyOOM], keys: .one("RW update access variable_flags"), .bitmap,
      since: "3.2.0", "Gets, sets and increments integer bit fields of a string",
      complexity: "O(1) per field",
      growth: .fields
    ) { $0.editFields($1, onlyReads: false, &$2) },
    Command(
      29, "bitfield_ro key [GET (encoding offset)]...", [.readOnly, .fast], keys: .one("RO access"),
      .bitmap,
      since: "6.0.0", "Gets integer bit fields of a string",
      complexity: "O(1) per field"
    ) { $0.editFields($1, onlyReads: true, &$2) },
    Command(
      24, "bitop (AND | OR | XOR | NOT) destkey:key key...", [.write, .denyOOM],
      keys: KeySpec(first: 2, last: -1, step: 1, uses: ["OW update", "RO access"]), .bitmap,
      since: "2.6.0", "Stores the bitwise AND, OR, XOR or NOT of strings",
      complexity: "O(N) where N is the length of all values"
    ) { $0.combineBits($1, &$2) },
    Command(
      25, "bitpos key bit:integer [start [end [BYTE | BIT]]]", [.readOnly],
      keys: .one("RO access"), .bitmap,
      since: "2.8.7", "Finds the first set or clear bit of a string",
      complexity: "O(N) where N is the length of the value"
    ) { $0.findBit($1, &$2) },
    Command(
      26, "getbit key offset", [.readOnly, .fast], keys: .one("RO access"), .bitmap,
      since: "2.2.0", "Returns one bit of a value"
    ) { $0.getBit($1, &$2) },
    Command(
      27, "setbit key offset value:integer", [.write, .denyOOM], keys: .one("RW access update"),
      .bitmap, since: "2.2.0", "Sets one bit of a value and returns the old one",
      complexity: "O(N) where N is the length of any gap before it",
      growth: .offset(perByte: 8)
    ) { $0.setBit($1, &$2) },
  ]
}
