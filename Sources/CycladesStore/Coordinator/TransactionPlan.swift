internal import CycladesPlanted
internal import CycladesStateMachine

/// Divides a transaction among the shards of its keys.
///
/// A command runs in the shard of its keys, or in parts in several. One that must see keys of several
/// shards at once runs at the home, to which the others lend them. All other commands on a lent key
/// then run there too.
struct TransactionPlan {
  /// What earlier attempts have found out.
  struct Hints {
    /// A shard with a contended key. As the home it need not lock that key.
    var contended: Int?
    /// The size of the loans of the shards that found them large.
    var loanBytes: [Int: UInt64] = [:]
    /// Keys that commands use although they are not among their arguments.
    var discovered: [[UInt8]] = []
  }

  /// One shard of the transaction.
  struct Part {
    let shard: Int
    var share: Share
    var hasWrites = false
    var replacesAll = false
    fileprivate var commands = Reply()
  }

  private(set) var parts: [Part] = []
  /// 0 except in a pipeline.
  private(set) var homeIndex = 0
  /// Whether it is a batch of blind writes; see ``Footprint/orderedBy``.
  private(set) var isOrdered = false
  private(set) var layout = ReplyLayout()
  /// Each key with its shard; not collected for a pipeline.
  private(set) var uses: [(hash: UInt64, shard: Int, isWrite: Bool)] = []
  /// The slot whose owner has the session: its anchor, or else the hash slot of the first key.
  private(set) var sessionSlot = KeySlot(clamping: 0)
  /// Whether a command or a block runs in parts. In a pipeline MSET does not count, since it reads no key.
  private(set) var isDivided = false
  private(set) var mayRelocate = false
  /// Whether a command that only reads needs its keys at the home.
  private(set) var combinesForRead = false

  private let table: SlotTable
  private let template: Share
  /// By shard, its index in `parts`; -1 if it has none.
  private var indices: [Int] = []
  /// The expected size of a share.
  private var shareBytes = 0
  private var lent: Set<[UInt8]> = []

  var home: Int { parts[homeIndex].shard }
  var hasLoans: Bool { !lent.isEmpty }

  /// Beyond it, a pipeline is rejected unless its home stores the scripts that move there.
  private static let movedSourceBytesMax = 4 << 20

  func isLent(_ key: RawSpan) -> Bool { lent.contains(key.array) }

  init(
    _ program: TransactionProgram, _ table: SlotTable, _ hints: Hints, _ list: ArgumentList
  ) {
    self.table = table
    template = Share(form: program.form, isRESP3: program.isRESP3)
    if let reassignment = program.reassignment {
      planHandover(reassignment)
    } else if program.form == .cut {
      // The home has no share, so that its keys are locked too.
      parts = [Part(shard: table.shards[0], share: Share())]
      for shard in table.shards { _ = index(of: shard) }
    } else if program.form == .pipeline {
      isOrdered = program.mayShareLocks
      plan(program.pipeline, list)
    } else {
      plan(program, program.commands.compactMap { UnpackedCommand($0, list) }, hints)
    }
    for index in parts.indices { parts[index].share.commands = parts[index].commands.bytes }
  }

  private mutating func index(of shard: Int) -> Int {
    if indices.count <= shard { indices += repeatElement(-1, count: shard + 1 - indices.count) }
    if indices[shard] < 0 {
      indices[shard] = parts.count
      var share = template
      share.slots = table.slots(of: shard)
      parts.append(Part(shard: shard, share: share))
      parts[parts.count - 1].commands.reserve(shareBytes)
    }
    return indices[shard]
  }

  private mutating func add(_ packed: [UInt8], _ command: Command?, to shard: Int) -> Int {
    let index = index(of: shard)
    parts[index].commands.append(sized: packed)
    if command?.isReadOnly == false { parts[index].hasWrites = true }
    return index
  }

  private mutating func planHandover(_ reassignment: Reassignment) {
    for shard in table.shards
    where !reassignment.isMerge || reassignment.slots.overlaps(table.slots(of: shard)) {
      let index = index(of: shard)
      parts[index].share.reassignment = reassignment
      if !reassignment.isMerge { parts[index].share.reassignment?.slots = table.slots(of: shard) }
    }
  }

  /// The home is the lowest shard. Batches then have the same one, in which none of them locks a key.
  private mutating func plan(_ pipeline: borrowing Pipeline, _ list: ArgumentList) {
    var commands = pipeline.items.bytes
    shareBytes = commands.count * 3 / 2 / table.shards.count
    if pipeline.traits.isCompound {
      let flat = FlatPipeline(pipeline, table, list)
      commands = flat.commands.bytes
      layout.blocks = flat.blocks
      isDivided = flat.hasDividedBlock
      if flat.needsLoans { lendKeys(of: commands, to: flat.lowestShard, list) }
    }
    place(commands, of: pipeline, table, list)
    homeIndex = indices.first { $0 >= 0 } ?? 0
  }

  private mutating func lendKeys(of commands: [UInt8], to home: Int, _ list: ArgumentList) {
    homeIndex = index(of: home)
    var all: [UnpackedCommand] = []
    _ = SizedItems.forEach(commands.rawSpan) {
      if let command = UnpackedCommand(PackedCommand.unwrapped($0).array, list) {
        all.append(command)
      }
    }
    // MOVE needs its key's name in the other database.
    let indivisible = all.filter {
      $0.command?.isPipelinable != true || $0.command?.crossesDatabases == true
    }
    let spanning = indivisible.filter { Set($0.keys.map(owner)).count > 1 }
    lend(spanning.flatMap(\.keys), indivisible, all)
  }

  /// Copies each command to its shard's share. One with several keys becomes a command for each.
  ///
  /// - Parameter table: the plan's own, which as a property would be copied for each key.
  private mutating func place(
    _ commands: [UInt8], of pipeline: borrowing Pipeline, _ table: SlotTable, _ list: ArgumentList
  ) {
    let hasLoans = hasLoans
    var sourceBytesLeft = Self.movedSourceBytesMax
    layout.codes.reserveCapacity(commands.count / 8)
    _ = SizedItems.forEach(commands.rawSpan) { item in
      let bytes = PackedCommand.unwrapped(item)
      guard let header = PackedCommand.decode(bytes, into: list),
        let command = Command.coded(header.code)
      else { return }
      let arguments = Arguments(bytes, list)
      guard case .keys(let join) = command.scope else {
        var positions = command.keyPositions(ofPacked: arguments)
        var (shard, isMoved) = (table.shards[0], false)
        if let position = positions.next() {
          isMoved = hasLoans && isLent(arguments[position])
          if planted("missesLentKey"), command.isPipelinable { isMoved = false }
          shard = isMoved ? home : table.shard(of: arguments[position])
        }
        if header.code != StoreShard.setCode || arguments.count != 2 { isOrdered = false }
        layout.begin(.single, .v2, count: 1)
        let index = place(command, in: shard)
        // Only the shard of its keys is known to store a script.
        guard isMoved, sourceBytesLeft > 0, let source = pipeline.source(of: item, list) else {
          return parts[index].commands.append(sized: item)
        }
        sourceBytesLeft -= source.bytes.count
        return parts[index].commands.append(
          sized: ScriptContext.adding(source.bytes, to: item.array))
      }
      let (single, step) = join == .allOK ? (Command.coded(StoreShard.setCode)!, 2) : (command, 1)
      if join != .allOK { isOrdered = false }
      if join != .allOK, arguments.count > 1 { isDivided = true }
      layout.begin(
        join == .gather ? .elements : .init(join), header.version, count: arguments.count / step)
      for position in stride(from: 0, to: arguments.count, by: step) {
        let isMoved = hasLoans && isLent(arguments[position])
        let index = place(command, in: isMoved ? home : table.shard(of: arguments[position]))
        parts[index].commands.append(
          sized: single, arguments.slice(position, count: step), header.version)
      }
    }
  }

  /// The part that gets the next command of a pipeline.
  @inline(__always)
  private mutating func place(_ command: Command, in shard: Int) -> Int {
    let index = shard < indices.count && indices[shard] >= 0 ? indices[shard] : index(of: shard)
    if !command.isReadOnly { parts[index].hasWrites = true }
    layout.codes.append(UInt32(index))
    return index
  }

  private mutating func plan(
    _ program: TransactionProgram, _ commands: [UnpackedCommand], _ hints: Hints
  ) {
    let isAlone = program.form == .command
    let watched = stride(from: 0, to: program.watched.count, by: 2).map {
      Array(program.watched[$0...$0 + 1])
    }
    let first = commands.first { !$0.positions.isEmpty }?.keys[0] ?? watched.first?[0]
    if let first { sessionSlot = KeySlot(first.rawSpan) }
    if let anchor = SessionID.anchor(of: program.session?.first ?? 0) { sessionSlot = anchor }
    let whole = commands.filter { $0.division(isAlone: isAlone) == nil }
    let atHome = whole.filter {
      $0.namesKeysItself || $0.positions.count > 1 && Set($0.keys.map(owner)).count > 1
    }
    combinesForRead = atHome.contains { $0.command?.isReadOnly == true }
    let scripts = atHome.filter(\.isScript)
    mayRelocate =
      !scripts.isEmpty && scripts.allSatisfy(\.positions.isEmpty) && hints.discovered.isEmpty
    let home =
      if program.session != nil {
        table.shard(of: sessionSlot)
      } else if atHome.isEmpty {
        hints.contended ?? first.map(owner) ?? 0
      } else {
        home(for: atHome, hints)
      }
    _ = index(of: home)
    if !atHome.isEmpty { lend(atHome.flatMap(\.usedKeys) + hints.discovered, whole, commands) }
    for pair in watched {
      let index = index(of: owner(pair[0]))
      parts[index].share.watched += pair
    }
    for (command, packed) in zip(commands, program.commands) {
      place(command, packed, isAlone: isAlone)
      for key in command.keys {
        uses.append((Footprint.hash(key.rawSpan), owner(key), command.command?.isReadOnly == false))
      }
    }
  }

  private func owner(_ key: [UInt8]) -> Int { table.shard(of: key.rawSpan) }

  /// The shard in which scripts find their undeclared keys, or else that with the largest values.
  private func home(for commands: [UnpackedCommand], _ hints: Hints) -> Int {
    let scripts = commands.filter(\.isScript)
    let declared = scripts.flatMap(\.keys)
    if declared.contains(where: { KeySlot.isKept($0.rawSpan, by: table.keptPatterns) }) { return 0 }
    if !scripts.isEmpty, declared.isEmpty { return hints.discovered.first.map(owner) ?? 0 }
    if let largest = hints.loanBytes.max(by: { ($0.value, $0.key) < ($1.value, $1.key) }) {
      return largest.key
    }
    let keys = commands[0].keys
    // As a loan, a large value is found before it is copied.
    if scripts.isEmpty, commands[0].copiesValue { return owner(keys[1]) }
    let source = keys.indices.first {
      commands[0].loan(of: keys[$0], ordinal: $0).extent != .presence
    }
    return owner(declared.first ?? keys[source ?? 0])
  }

  /// Lends some keys to the home, and all that an indivisible command uses together with them.
  private mutating func lend(
    _ keys: [[UInt8]], _ indivisible: [UnpackedCommand], _ all: [UnpackedCommand]
  ) {
    var partners: [[UInt8]: [[UInt8]]] = [:]
    for keys in indivisible.map(\.usedKeys) {
      for (one, next) in zip(keys, keys.dropFirst()) {
        partners[one, default: []].append(next)
        partners[next, default: []].append(one)
      }
    }
    var least: [[UInt8]: Loan] = [:]
    for command in all {
      for (ordinal, key) in command.usedKeys.enumerated() {
        let loan = command.loan(of: key, ordinal: ordinal)
        least[key] =
          least[key].map { Loan(key: key, isWritable: $0.isWritable || loan.isWritable) } ?? loan
      }
    }
    let open = all.filter { $0.namesKeysItself || $0.command?.hasKeySpec == false }
    let mayWriteAny = open.contains { $0.command?.isReadOnly == false }
    let swapsDatabases = open.contains { $0.command?.name == "swapdb" }
    var queue = keys[...]
    while let key = queue.popFirst() {
      guard owner(key) != home, lent.insert(key).inserted else { continue }
      queue += partners[key] ?? []
      if swapsDatabases {
        queue += (0..<KeyName.databaseCount).map { KeyName.kept(KeyName.own(key), in: $0) }
      }
      var loan = least[key] ?? Loan(key: key)
      if !open.isEmpty { loan = Loan(key: key, isWritable: loan.isWritable || mayWriteAny) }
      let index = index(of: owner(key))
      parts[index].share.loans.append(loan)
    }
  }

  private mutating func place(_ unpacked: UnpackedCommand, _ packed: [UInt8], isAlone: Bool) {
    let (command, version) = (unpacked.command, unpacked.header.version)
    if command?.hasKeySpec == false { return placeEverywhere(unpacked, packed) }
    let shards = unpacked.keys.map { !lent.isEmpty && lent.contains($0) ? home : owner($0) }
    guard shards.contains(where: { $0 != shards[0] }),
      let division = unpacked.division(isAlone: isAlone)
    else {
      let index = add(packed, command, to: shards.first ?? home)
      return layout.append(.single, version, shares: [index])
    }
    isDivided = true
    let added = division.groups(shards, unpacked.positions).map {
      add(unpacked.packed(division.words($0.positions)), command, to: $0.shard)
    }
    let shares = division.join == .gather ? shards.map { indices[$0] } : added
    layout.append(division.join, version, shares: shares)
  }

  private mutating func placeEverywhere(_ unpacked: UnpackedCommand, _ packed: [UInt8]) {
    var (packed, join) = (packed, ReplyLayout.Join.scan)
    if case .everyShard(let own) = unpacked.command?.scope {
      join = .init(own)
    } else if let cursor = unpacked.words.first, cursor.rawSpan.unsigned != nil {
      // A transaction cannot continue a cursor in another shard, so SCAN returns all keys.
      let options = unpacked.words.dropFirst().dropLast()
      let count = options.count % 2 == 0 ? [Array("COUNT".utf8), Array(String(Int.max).utf8)] : []
      packed = unpacked.packed([Array("0".utf8)] + options + count + [[]])
    }
    let shares = table.shards.map { add(packed, unpacked.command, to: $0) }
    for index in shares where unpacked.command?.isReadOnly == false {
      parts[index].replacesAll = true
    }
    layout.append(join, unpacked.header.version, shares: shares)
  }
}
