internal import CycladesStateMachine

// How commands divide among shards, and how much of a key they need if they do not.
extension UnpackedCommand {
  /// The parts of a command that each shard can run for its own keys.
  struct Division {
    let join: ReplyLayout.Join
    /// The arguments of a part, given the positions of its keys.
    let words: ([Int]) -> [[UInt8]]

    /// The positions of each part's keys, given the shard and the position of each key.
    func groups(_ shards: [Int], _ positions: [Int]) -> [(shard: Int, positions: [Int])] {
      // Streams reply in the order of their keys, so each is a part.
      if join == .streams { return zip(shards, positions).map { ($0, [$1]) } }
      return Dictionary(grouping: zip(shards, positions), by: \.0).map { ($0, $1.map(\.1)) }.sorted
      { $0.shard < $1.shard }
    }
  }

  /// `nil` if it must see all its keys at once.
  ///
  /// - Parameter isAlone: whether an error in one part may abort the transaction.
  func division(isAlone: Bool) -> Division? {
    guard let command, let first = positions.first, let last = positions.last else { return nil }
    let words = words
    if !isAlone, positions.contains(where: { words[$0].count > StoreLimits.keyBytesMax }) {
      return nil
    }
    if case .keys(let join) = command.scope {
      let step = command.keys?.step ?? 1
      return Division(join: .init(join)) { $0.flatMap { words[$0..<$0 + step] } }
    }
    if command.name == "xread" || command.name == "xreadgroup" && isAlone {
      let count = positions.count
      guard first + 2 * count == words.count else { return nil }
      return Division(join: .streams) {
        Array(words[..<first]) + [words[$0[0]], words[$0[0] + count]]
      }
    }
    guard command === Command.setManyWithOptions, integer(at: 0) == positions.count,
      !(last + 2..<words.count).contains(where: { has("NX", at: $0) || has("XX", at: $0) })
    else { return nil }
    return Division(join: .anyOne) { positions in
      [Array(String(positions.count).utf8)] + positions.flatMap { words[$0...$0 + 1] }
        + words[(last + 2)...]
    }
  }

  var isScript: Bool { command?.flags.contains(.script) == true }

  /// Whether it may use keys that are not among its arguments. It then runs at the home.
  var namesKeysItself: Bool {
    isScript
      || command?.name.hasPrefix("sort") == true
        && words.indices.contains { has("BY", at: $0) || has("GET", at: $0) }
  }

  /// Its keys, and the name that MOVE gives its key.
  var usedKeys: [[UInt8]] {
    guard command?.name == "move", let database = integer(at: 1),
      (0..<KeyName.databaseCount).contains(database)
    else { return keys }
    return keys + [KeyName.kept(KeyName.own(words[0]), in: database)]
  }

  /// Whether it gives its second key the value of its first, without looking into it.
  var copiesValue: Bool { ["rename", "renamenx", "copy"].contains(command?.name) }

  /// The pop and the push that a valid LMOVE or RPOPLPUSH consists of, or an attempt of its blocking form.
  var listSides: (pop: String, push: String)? {
    guard let command else { return nil }
    let isBlocking = command.flags.contains(.blocking)
    if isBlocking, !hasPlainTimeout { return nil }
    if command.name == (isBlocking ? "brpoplpush" : "rpoplpush") { return ("rpop", "lpush") }
    guard command.name == (isBlocking ? "blmove" : "lmove") else { return nil }
    let sides = (2...3).compactMap { has("LEFT", at: $0) ? "l" : has("RIGHT", at: $0) ? "r" : nil }
    return sides.count == 2 ? (sides[0] + "pop", sides[1] + "push") : nil
  }

  /// Whether the last argument is surely a valid timeout. A shard judges any other.
  private var hasPlainTimeout: Bool {
    let text = String(decoding: words.last ?? [], as: UTF8.self)
    return text.count < 10 && Double(text) != nil && text.allSatisfy { $0.isNumber || $0 == "." }
  }

  func narrowed(to key: [UInt8]) -> [UInt8]? {
    guard let own = positions.first(where: { words[$0] == key }), let first = positions.first,
      let last = positions.last,
      command?.name != "blmove", command?.name != "brpoplpush"
    else { return nil }
    if command?.group == .stream { return division(isAlone: true).map { packed($0.words([own])) } }
    var head = Array(words[..<first])
    if command?.keys?.count != nil { head[first - 1] = Array("1".utf8) }
    return packed(head + [key] + words[(last + 1)...])
  }

  /// The COUNT of a SCAN.
  var scanCount: Int {
    stride(from: 1, to: words.count, by: 2).reversed().first { has("COUNT", at: $0) }.flatMap {
      integer(at: $0 + 1)
    } ?? 10
  }

  /// This SCAN from another cursor, and perhaps with another COUNT, for the shard that it goes to.
  func scan(from cursor: UInt64, count: Int? = nil, _ table: SlotTable) -> (
    shard: Int, packed: [UInt8]
  ) {
    let shard = table.shard(of: KeySlot(clamping: ScanCursor(rawValue: cursor).slot))
    let end =
      table.successor(of: shard).map {
        ScanCursor(slots: table.slots(of: $0), position: 0).rawValue
      } ?? 0
    let tail = (count.map { ["COUNT", "\($0)"] } ?? []) + ["\(end)"]
    return (
      shard,
      packed([Array("\(cursor)".utf8)] + words.dropFirst().dropLast() + tail.map { Array($0.utf8) })
    )
  }

  /// The least loan of each of its keys.
  var loans: [Loan] {
    var (loans, indices) = ([Loan](), [[UInt8]: Int]())
    let hasKeyPatterns = hasKeyPatterns
    for (ordinal, key) in keys.enumerated() {
      var loan = loan(of: key, ordinal: ordinal)
      // A pattern may name the destination.
      if hasKeyPatterns { loan.extent = .whole }
      if let index = indices[key] {
        if loans[index] != loan {
          loans[index] = Loan(key: key, isWritable: loans[index].isWritable || loan.isWritable)
        }
      } else {
        indices[key] = loans.count
        loans.append(loan)
      }
    }
    return loans
  }

  /// The least loan of one of its keys, if no other command uses that key.
  func loan(of key: [UInt8], ordinal: Int) -> Loan {
    var loan = Loan(key: key, isWritable: command?.isReadOnly == false)
    let options = (positions.last ?? 0) + 1
    switch command?.name {
    case "blpop": loan.extent = .listHead
    case "brpop": loan.extent = .listTail
    case "bzpopmin": loan.extent = .lowestScores
    case "bzpopmax": loan.extent = .highestScores
    case "rpoplpush", "brpoplpush": loan.extent = ordinal == 0 ? .listTail : .listHead
    case "lmove", "blmove": loan.extent = has("LEFT", at: 2 + ordinal) ? .listHead : .listTail
    case "smove": (loan.extent, loan.member) = (.setMember, words[2])
    case "lmpop", "blmpop":
      loan.extent = has("LEFT", at: options) ? .listHead : .listTail
      loan.count = UInt32(clamping: integer(at: options + 2) ?? 1)
    case "zmpop", "bzmpop":
      loan.extent = has("MIN", at: options) ? .lowestScores : .highestScores
      loan.count = UInt32(clamping: integer(at: options + 2) ?? 1)
    default:
      guard let uses = command?.keys?.uses, command?.group != .stream else { break }
      let use = uses[min(ordinal, uses.count - 1)]
      if use.hasPrefix("OW") { loan.extent = .presence }
      if use.hasPrefix("RO") { loan.isWritable = false }
    }
    return loan
  }
}
