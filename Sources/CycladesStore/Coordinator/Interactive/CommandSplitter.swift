internal import CycladesPlanted
internal import CycladesStateMachine

/// Turns the commands of one run into calls, each on the keys of one shard.
///
/// A method returns `nil` if it needs the result of a call, or a transfer, that is still to come.
final class CommandSplitter {
  /// Work on large values, which takes several round trips.
  struct Transfer: Hashable {
    enum Work: Hashable {
      case stage(ValueTransfer.Route)
      case read(OperandRead.Request)
    }

    let ordinal: Int
    let work: Work
  }

  /// The transfer that must finish before the run can go on.
  private(set) var transfer: Transfer?

  private let graph: CallGraph
  private let table: SlotTable
  private let attempt: OpenAttempt
  private var random: DeterministicRandom
  /// The transfers that have finished, and how many this run has reached.
  private let finished: [Transfer: CallResult]
  private var transferCount = 0
  /// Replies to SCAN that were read ahead, by the packed command.
  private var pages: [[UInt8]: [UInt8]] = [:]
  private var pagesAhead: UInt32 = 1

  private static let randomReads: Set = ["srandmember", "hrandfield", "zrandmember"]

  init(_ graph: CallGraph, _ attempt: OpenAttempt, finished: [Transfer: CallResult]) {
    self.graph = graph
    self.attempt = attempt
    self.finished = finished
    table = attempt.table
    random = DeterministicRandom(seed: attempt.id.digest)
  }

  private func owner(_ key: [UInt8]) -> Int { table.shard(of: key.rawSpan) }

  func reply(to request: UnpackedCommand, _ packed: [UInt8]) -> [UInt8]? {
    guard let command = request.command else { return StepError.malformedReply }
    if command.scope == .scan { return scan(request) }
    if case .everyShard(let join) = command.scope { return everywhere(request, packed, join) }
    let keys = request.keys
    let shard = keys.first.map(owner) ?? table.shards[0]
    if keys.dropFirst().allSatisfy({ owner($0) == shard }), !request.hasKeyPatterns {
      let access = CallGraph.Access(
        keys: keys, isWrite: !command.isReadOnly,
        isUnique: command.isReadOnly && Self.randomReads.contains(command.name))
      return graph.perform(Call(bytes: packed), in: shard, access)?.reply
    }
    if let division = request.division(isAlone: true) { return divide(request, division) }
    if let sides = request.listSides { return moveElement(request, sides) }
    return request.copiesValue ? copy(request, packed) : combine(request, packed)
  }

  private func everywhere(_ request: UnpackedCommand, _ packed: [UInt8], _ join: Command.Join)
    -> [UInt8]?
  {
    let access = CallGraph.Access(isWrite: request.command?.isReadOnly == false, isWhole: true)
    let replies = table.shards.compactMap {
      graph.perform(Call(bytes: packed), in: $0, access)?.reply
    }
    guard replies.count == table.shards.count else { return nil }
    guard join == .anyOne else {
      return joined(replies, .init(join), request, Array(replies.indices))
    }
    // Every run must choose the same.
    let found = replies.filter { !Self.isNull($0) }
    return found.isEmpty ? replies[0] : found[random.below(found.count)]
  }

  private func divide(_ request: UnpackedCommand, _ division: UnpackedCommand.Division) -> [UInt8]?
  {
    let shards = request.keys.map(owner)
    let parts = division.groups(shards, request.positions).map { shard, positions in
      (
        call: Call(bytes: request.packed(division.words(positions))), shard: shard,
        access: CallGraph.Access(
          keys: positions.map { request.words[$0] }, isWrite: request.command?.isReadOnly == false)
      )
    }
    // If one part fails, none takes effect.
    for part in parts {
      if let result = graph.peek(part.call, in: part.shard, part.access), result.isError {
        return result.reply
      }
    }
    let replies = parts.compactMap { graph.perform($0.call, in: $0.shard, $0.access)?.reply }
    guard replies.count == parts.count else { return nil }
    let indices = Dictionary(zip(parts.map(\.shard), parts.indices), uniquingKeysWith: min)
    return joined(
      replies, division.join, request,
      division.join == .gather ? shards.map { indices[$0]! } : Array(parts.indices))
  }

  private func joined(
    _ replies: [[UInt8]], _ join: ReplyLayout.Join, _ request: UnpackedCommand, _ parts: [Int]
  ) -> [UInt8] {
    var layout = ReplyLayout()
    layout.append(join, request.header.version, shares: parts)
    return layout.reply(.command, replies.map(\.encoded), seed: 0)
  }

  private static func isNull(_ reply: [UInt8]) -> Bool {
    reply.starts(with: "$-".utf8) || reply.starts(with: "_".utf8)
  }

  /// LMOVE as a pop and a push, so that a loop of them takes few round trips.
  private func moveElement(_ request: UnpackedCommand, _ sides: (pop: String, push: String))
    -> [UInt8]?
  {
    func run(_ name: String, _ words: [UInt8]...) -> CallResult? {
      let command = Command.named(Array(name.utf8).rawSpan)!
      let call = Call(bytes: PackedCommand.pack(command, words, request.header.version))
      return graph.perform(
        call, in: owner(words[0]), .init(keys: [words[0]], isWrite: !command.isReadOnly))
    }
    let (source, target) = (request.words[0], request.words[1])
    if let check = run("llen", target), check.isError {
      return run("lindex", source, Array("0".utf8)).map {
        Self.isNull($0.reply) ? $0.reply : check.reply
      }
    }
    guard let popped = run(sides.pop, source) else { return nil }
    if popped.isError || Self.isNull(popped.reply) { return popped.reply }
    let element = Array(popped.reply.drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2))
    guard let pushed = run(sides.push, target, element), pushed.isError else { return popped.reply }
    // The target's shard is full, so the element goes back.
    let command = Command.named(Array((sides.pop.prefix(1) + "push").utf8).rawSpan)!
    let undo = Call(
      kind: .install, bytes: PackedCommand.pack(command, [source, element], .v2),
      loans: [Loan(key: source, isWritable: true)])
    return install([undo], from: owner(source)) ? pushed.reply : nil
  }

  // MARK: - SCAN

  private func scan(_ request: UnpackedCommand) -> [UInt8]? {
    let text = request.words[0]
    guard let cursor = text.rawSpan.unsigned else { return Array("-ERR invalid cursor\r\n".utf8) }
    // A new iteration must see the transaction's writes so far.
    if cursor == 0 { pages = [:] }
    guard let reply = page(of: request, at: cursor) else { return nil }
    guard var whole = ScanPage(reply) else { return reply }
    while whole.continues(toCount: request.scanCount) {
      guard let reply = page(of: request, at: whole.cursor) else { return nil }
      guard let next = ScanPage(reply),
        whole.count == 0 || whole.count + next.count <= request.scanCount
      else { break }
      whole.append(next)
    }
    return whole.reply
  }

  private func page(of request: UnpackedCommand, at cursor: UInt64) -> [UInt8]? {
    let (shard, packed) = request.scan(from: cursor, table)
    if let reply = pages[packed] { return reply }
    guard
      let result = graph.perform(
        Call(kind: .scan, bytes: packed, count: pagesAhead), in: shard, .init(isWhole: true))
    else { return nil }
    pagesAhead = min(pagesAhead * 8, 1 << 15)
    pages[packed] = result.items.first
    for (reply, next) in zip(result.items, result.items.dropFirst()) {
      if let page = ScanPage(reply) { pages[request.scan(from: page.cursor, table).packed] = next }
    }
    return result.items.first
  }

  // MARK: - Commands that need values of several shards

  private func lend(_ loan: Loan, as name: [UInt8]? = nil) -> TransferredValue? {
    let shard = owner(loan.key)
    let call = Call(
      kind: .lend, bytes: name ?? loan.key, count: graph.hasWritten(loan.key, in: shard) ? 1 : 0,
      loans: [loan])
    return graph.perform(call, in: shard, .init(keys: [loan.key]))?.value
  }

  /// The number under which the target has staged what a transfer reads.
  private func stage(_ fetch: Fetch, from source: Int, to target: Int) -> UInt32? {
    result(of: .stage(.init(fetch: fetch, source: source, target: target)))?.value?.number
  }

  private func result(of work: Transfer.Work) -> CallResult? {
    // A guess is not worth a transfer.
    guard graph.missCount == 0, transfer == nil else { return nil }
    transferCount += 1
    let next = Transfer(ordinal: transferCount, work: work)
    if let result = finished[next] { return result }
    transfer = next
    return nil
  }

  private func deliver(
    _ value: TransferredValue, of key: [UInt8], as name: [UInt8]? = nil, from source: Int,
    to target: Int
  ) -> TransferredValue? {
    if value.number == 0 { return value }
    return stage(Fetch(number: value.number, keys: [key], name: name), from: source, to: target).map
    { TransferredValue(number: $0) }
  }

  private func install(_ changes: [Call], from source: Int) -> Bool {
    for var change in changes {
      let key = change.loans[0].key
      if let value = change.values.first, source != owner(key) {
        guard let staged = deliver(value, of: key, from: source, to: owner(key)) else {
          return false
        }
        change.values = [staged]
      }
      _ = graph.perform(change, in: owner(key), .init(keys: [key], isWrite: true))
    }
    return true
  }

  /// RENAME and COPY run on a stand-in for the value, which then moves once, under its new name.
  private func copy(_ request: UnpackedCommand, _ packed: [UInt8]) -> [UInt8]? {
    let (source, target) = (request.words[0], request.words[1])
    let loan = Loan(key: source, isWritable: request.command?.name != "copy", extent: .presence)
    guard case (let standIn?, let value?) = (lend(loan), lend(Loan(key: source), as: target)),
      let result = graph.perform(
        Call(kind: .combine, bytes: packed, loans: [loan], values: [standIn]), in: owner(target),
        .init(keys: [target], isWrite: true))
    else { return nil }
    if result.isError || result.reply.starts(with: ":0".utf8) { return result.reply }
    guard
      let staged = deliver(value, of: source, as: target, from: owner(source), to: owner(target))
    else { return nil }
    let arrival = Call(
      kind: .install, loans: [Loan(key: target, isWritable: true)], values: [staged])
    return install([arrival] + result.changes, from: owner(target)) ? result.reply : nil
  }

  /// Runs a command in the shard that has most of its data.
  private func combine(_ request: UnpackedCommand, _ packed: [UInt8]) -> [UInt8]? {
    var loans = request.loans
    while true {
      let values = loans.compactMap { lend($0) }
      guard values.count == loans.count else { return nil }
      let sizes = Dictionary(
        zip(loans.map { owner($0.key) }, values.map(\.byteCount)), uniquingKeysWith: +)
      let shard =
        request.hasKeyPatterns
        ? owner(loans[0].key) : sizes.max { ($0.value, $0.key) < ($1.value, $1.key) }!.key
      let call = Call(kind: .combine, bytes: packed, loans: loans, values: values)
      let isUnlogged = request.command?.isReadOnly == true
      guard
        let result = isUnlogged ? read(call, request, in: shard) : perform(call, request, in: shard)
      else { return nil }
      var known = Set(loans.map(\.key))
      let missing = result.items.filter { known.insert($0).inserted }
      if missing.isEmpty { return install(result.changes, from: shard) ? result.reply : nil }
      loans += missing.map { Loan(key: $0) }
    }
  }

  private func perform(_ whole: Call, _ request: UnpackedCommand, in shard: Int) -> CallResult? {
    var call = Call(kind: .combine, bytes: whole.bytes)
    for (loan, value) in zip(whole.loans, whole.values) where owner(loan.key) != shard {
      guard let staged = deliver(value, of: loan.key, from: owner(loan.key), to: shard) else {
        return nil
      }
      call.loans.append(loan)
      call.values.append(staged)
    }
    let access = CallGraph.Access(
      keys: request.keys.filter { owner($0) == shard },
      isWrite: request.command?.isReadOnly == false, isWhole: request.hasKeyPatterns)
    return graph.perform(call, in: shard, access)
  }

  private func read(_ call: Call, _ request: UnpackedCommand, in shard: Int) -> CallResult? {
    if call.values.allSatisfy({ $0.number == 0 }) {
      return OperandRead.result(ofSmall: call, attempt)
    }
    let isChanged =
      request.keys.contains { owner($0) == shard && graph.hasWritten($0, in: shard) }
      && !planted("readsStaleOperands")
    return result(
      of: .read(.init(call: call, shard: isChanged || request.hasKeyPatterns ? nil : shard)))
  }

  /// Stages the keys that match some patterns in the first shard.
  func keepTogether(_ patterns: [[UInt8]]) {
    let call = Call(kind: .keepTogether, loans: patterns.map { Loan(key: $0) })
    for shard in table.shards {
      _ = graph.perform(call, in: shard, .init(isWrite: true, isWhole: true))
    }
    for shard in table.shards.dropFirst() {
      _ = stage(Fetch(cursor: 0), from: shard, to: table.shards[0])
    }
  }
}
