internal import CycladesStateMachine

// Values that travel to the home shard and back.
extension Shard {
  /// The version and the element count of each borrowed key before the home's commands.
  typealias Borrowed = [[UInt8]: (version: UInt64, count: Int)]

  // MARK: - At a participant

  /// Whether a loan is too large to travel within a step.
  func needsStaging(_ loan: Loan) -> Bool {
    let key = loan.key
    return clusterVersion.has(.interactiveTransactions) && loan.extent == .whole
      && table.usedBytes(of: key.rawSpan) > Knobs.current.inlineValueBytesMax
  }

  func byteCount(of loans: [Loan]) -> UInt64 {
    loans.filter { $0.extent == .whole }.map(\.key).reduce(0) {
      $0 + table.usedBytes(of: $1.rawSpan)
    }
  }

  func lend(_ loans: [Loan], bytesMax: Int) throws(StepError) -> [UInt8] {
    if loans.isEmpty { return [] }
    let size = byteCount(of: loans)
    guard size <= bytesMax else { throw .oversized(loanBytes: size) }
    var values = Reply()
    for loan in loans { append(loan, to: &values) }
    return values.bytes
  }

  /// Appends the ``KeyTransfer`` records of a whole key.
  func appendRecords(of key: [UInt8], as name: [UInt8]? = nil, to values: inout Reply) {
    var position = Optional(KeyTransfer.Position.start)
    let pieceBytes = Knobs.current.transferPieceBytes
    while let start = position {
      position = appendPiece(
        of: key.rawSpan, as: name, from: start, byteCount: pieceBytes, to: &values)
    }
  }

  func append(_ loan: Loan, to values: inout Reply) {
    let (key, member) = (loan.key, loan.member)
    guard loan.extent != .whole, let entry = table.find(key.rawSpan) else {
      return appendRecords(of: key, to: &values)
    }
    // An empty string stands for any value that the command does not look into.
    var (kind, piece) = (ValueKind.string.rawValue, Reply())
    if ValueKind(stored: entry.kind) == loan.extent.kind {
      let items = Collection(entry)
      // One more than can be removed, so that the key disappears at the home only if it does here.
      let (all, count) = (0..<items.count, Int(loan.count) + 1)
      var ranks = Array(
        loan.extent == .listTail || loan.extent == .highestScores
          ? all.suffix(count) : all.prefix(count))
      if loan.extent.kind == .sortedSet {
        for index in ranks.indices {
          ranks[index] = items.find(items.orderedMember(ranks[index])).rank
        }
      } else if loan.extent == .setMember, case (let rank, true) = items.find(member.rawSpan),
        rank >= count
      {
        ranks.append(rank)
      }
      for rank in ranks.sorted() { piece.append(items.run(from: rank, byteCount: 1).bytes) }
      kind = entry.kind
    }
    let bytes = piece.bytes
    KeyTransfer.append(
      bytes.rawSpan, of: key.rawSpan, kind: kind, deadline: entry.deadline, at: 0, to: &values)
  }

  /// Installs the values that the home has changed.
  mutating func takeBack(_ writeBack: WriteBack) {
    _ = install(writeBack.values)
    for key in writeBack.keys { noteReplaced(key.rawSpan) }
  }

  /// Tells splits, watches and waiters that a key has got a value from another shard.
  mutating func noteReplaced(_ key: RawSpan) {
    noteChange(of: key)
    if !table.watched.isEmpty { table.watched.note(key) }
    notify(.generic, "set", key)
    signalReady(key)
  }

  /// Applies ``KeyTransfer`` records; false if they are malformed.
  mutating func install(_ values: [UInt8]) -> Bool {
    var sessions = ClientSessions()
    return (try? KeyTransfer.take(values.rawSpan, into: &self, &sessions)) != nil
  }

  // MARK: - At the home

  /// Puts lent values into the table; `nil` if they are malformed.
  mutating func borrow(from participants: [Participant]) -> Borrowed? {
    if scope.borrowed.isEmpty { return [:] }
    for participant in participants where !install(participant.values) { return nil }
    return beginBorrowing()
  }

  /// Begins to record changes of the borrowed keys, which are in the table.
  mutating func beginBorrowing() -> Borrowed {
    var borrowed = Borrowed()
    for key in scope.borrowed {
      borrowed[key] = (table.version(of: key.rawSpan), elementCount(key))
    }
    observers.events.borrowed = borrowed.mapValues { _ in false }
    updateEventRecording()
    return borrowed
  }

  mutating func stopBorrowing(removingKeys: Bool) {
    if scope.borrowed.isEmpty { return }
    for key in scope.borrowed where removingKeys { _ = table.remove(key.rawSpan) }
    observers.events.borrowed = [:]
    updateEventRecording()
  }

  /// What each participant with writes must apply; `nil` if it is too much.
  func writeBacks(to participants: [Participant], since before: Borrowed) -> [WriteBack]? {
    var (all, size) = ([WriteBack](), UInt64(0))
    for participant in participants {
      var (keys, values, commands) = ([[UInt8]](), Reply(), Reply())
      for loan in participant.loans where loan.isWritable {
        let key = loan.key
        guard participant.replacesAll || hasChanged(key, since: before) else { continue }
        if loan.extent.kind != nil {
          if let edit = edit(of: loan, since: before) {
            commands.append(sized: edit)
          }
          continue
        }
        size += table.usedBytes(of: key.rawSpan)
        guard size <= Loan.bytesMax, !needsStaging(Loan(key: key)) else { return nil }
        keys.append(key)
        appendRecords(of: key, to: &values)
      }
      guard
        values.byteCount + commands.byteCount + keys.reduce(0, { $0 + $1.count + 4 })
          <= Loan.bytesMax
      else { return nil }
      guard participant.hasWrites || !keys.isEmpty || commands.byteCount > 0 else { continue }
      all.append(
        WriteBack(
          shard: participant.shard, keys: keys, values: values.bytes, commands: commands.bytes))
    }
    return all
  }

  func hasChanged(_ key: [UInt8], since before: Borrowed) -> Bool {
    observers.events.borrowed[key] == true || table.version(of: key.rawSpan) != before[key]?.version
  }

  private func elementCount(_ key: [UInt8]) -> Int {
    guard let entry = table.find(key.rawSpan), ValueKind(stored: entry.kind) != .string else {
      return 0
    }
    return Collection(entry).count
  }

  /// The command that does to a whole collection what was done to its lent part.
  func edit(of loan: Loan, since before: Borrowed) -> [UInt8]? {
    let growth = elementCount(loan.key) - (before[loan.key]?.count ?? 0)
    if growth == 0 { return nil }
    let key = loan.key
    var argument = Array(String(-growth).utf8)
    let name: String
    switch loan.extent {
    case .whole, .presence: return nil
    case .listHead: name = growth > 0 ? "lpush" : "lpop"
    case .listTail: name = growth > 0 ? "rpush" : "rpop"
    case .lowestScores: name = "zpopmin"
    case .highestScores: name = "zpopmax"
    case .setMember: (name, argument) = (growth > 0 ? "sadd" : "srem", loan.member)
    }
    if growth > 0, loan.extent.kind == .list, let entry = table.find(key.rawSpan) {
      let items = Collection(entry)
      argument = items.member(loan.extent == .listHead ? 0 : items.count - 1).array
    }
    return PackedCommand.pack(Command.named(Array(name.utf8).rawSpan)!, [key, argument], .v2)
  }
}

extension Loan.Extent {
  /// The type of which it lends some elements.
  var kind: ValueKind? {
    switch self {
    case .whole, .presence: nil
    case .listHead, .listTail: .list
    case .lowestScores, .highestScores: .sortedSet
    case .setMember: .set
    }
  }
}
