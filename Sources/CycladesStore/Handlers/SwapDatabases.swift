internal import CycladesStateMachine

extension Shard {
  /// SWAPDB. A key's database is part of its stored name, so this renames the keys of both.
  mutating func swapDatabases(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let first = call[0].integer.flatMap(Int32.init(exactly:)).map(Int.init) else {
      return reply.appendError("ERR invalid first DB index")
    }
    guard let second = call[1].integer.flatMap(Int32.init(exactly:)).map(Int.init) else {
      return reply.appendError("ERR invalid second DB index")
    }
    guard [first, second].allSatisfy((0..<KeyName.databaseCount).contains) else {
      return reply.appendError("ERR DB index is out of range")
    }
    reply.appendOK()
    if first == second { return }
    var names = Set<[UInt8]>()
    _ = table.scan(from: 0, count: .max) { key, _ in
      let database = KeyName.database(of: key)
      if database == first || database == second { names.insert(KeyName.own(key).array) }
    }
    var spare = Table(seed: 0)
    // Sorted, because WATCH numbers the changes in the order in which they happen.
    for name in names.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
      swapKeys(KeyName.kept(name, in: first), KeyName.kept(name, in: second), using: &spare)
    }
    notify(.changes, "flush", RawSpan())
    for database in [first, second] { signalKeys(inDatabase: database) }
  }

  private mutating func swapKeys(_ one: [UInt8], _ other: [UInt8], using spare: inout Table) {
    let (one, other) = (one.rawSpan, other.rawSpan)
    guard table.contains(one), table.contains(other) else {
      if table.copy(one, to: other) {
        _ = table.remove(one)
      } else if table.copy(other, to: one) {
        _ = table.remove(other)
      }
      return
    }
    _ = spare.copy(one, from: table)
    _ = spare.copy(one, to: other)
    _ = table.copy(other, to: one)
    _ = table.copy(other, from: spare)
    _ = (spare.remove(one), spare.remove(other))
  }
}
