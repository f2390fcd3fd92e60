/// Where a data command goes.
package enum Route: Hashable, Sendable {
  /// The keys of a command that belong to one shard.
  package struct Part: Hashable, Sendable {
    /// The shard.
    package let shard: Int
    /// The positions of the keys, for `PackedCommand.part(_:_:positions:_:)`.
    package internal(set) var positions: [Int]
    /// The ordinals of the keys within the command, from 0, for `ReplyJoin.add(_:keys:)`.
    package internal(set) var keys: [Int]
  }

  /// The whole command to one shard.
  case shard(Int)
  /// A part of the command to each of several shards; the replies are joined.
  case parts([Part], Command.Join)
  /// The whole command to every shard; the replies are joined.
  case everyShard(Command.Join)
  /// A packed command, read-only, to one shard.
  case packed(Int, [UInt8])
  /// Nowhere: no shard is to be scanned, or none is left.
  case nothing
  /// Keys in several shards of a command that cannot be split: CROSSSLOT.
  case crossSlot
  /// Not a data command.
  case server
}

extension SlotTable {
  /// Where a command goes.
  ///
  /// The request must have a number of arguments that the command accepts.
  ///
  /// - Parameters:
  ///   - command: the command to route.
  ///   - arguments: the request, its name first.
  ///   - version: the protocol version of the reply.
  ///   - isVisited: whether a SCAN should enter a shard. It always finishes the shard that it is
  ///     in.
  /// - Complexity: O(*k*) for *k* keys; allocates only for a command that is split.
  package func route(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion,
    scanning isVisited: (Int) -> Bool = { _ in true }
  ) -> Route {
    switch command.scope {
    case .server:
      return .server
    case .everyShard(let join):
      return .everyShard(join)
    case .scan:
      return scan(command, arguments, version, isVisited)
    case .shard:
      let isSplittable = command.optionsOfParts(arguments) != nil
      if let shard = commonShard(command, arguments, whenSplit: isSplittable) {
        return .shard(shard)
      }
      return isSplittable ? .parts(parts(command, arguments), .anyOne) : .crossSlot
    case .keys(let join):
      // The keys of a shard that is about to be split are separated already.
      if let shard = commonShard(command, arguments, whenSplit: true) { return .shard(shard) }
      return .parts(parts(command, arguments), join)
    }
  }

  /// The shard at which a SCAN continues, and the command for it; see ``ScanCursor``.
  private func scan(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion,
    _ isVisited: (Int) -> Bool
  ) -> Route {
    let given = ScanCursor(arguments[1])
    var current = shard(of: KeySlot(clamping: given?.slot ?? 0))
    if let given, given.position == 0, !isVisited(current) {
      guard let first = shard(after: current, isVisited) else { return .nothing }
      current = first
    }
    let range = slots(of: current)
    let following = shard(after: current, isVisited).map(slots(of:))
    // A shard adapts a cursor within its slots by itself.
    let isPassed = range.contains(given?.slot ?? 0)
    let cursor = isPassed ? nil : given?.adapted(to: range).rawValue
    let next = following.map { ScanCursor(slots: $0, position: 0).rawValue } ?? 0
    return .packed(
      current, PackedCommand.scan(command, arguments, from: cursor, next: next, version))
  }

  /// The first visited shard after this one, in slot order.
  private func shard(after shard: Int, _ isVisited: (Int) -> Bool) -> Int? {
    var next = slots(of: shard).upperBound
    while next < KeySlot.count {
      let candidate = self.shard(of: KeySlot(clamping: next))
      if isVisited(candidate) { return candidate }
      next = slots(of: candidate).upperBound
    }
    return nil
  }

  /// The slot that all keys of a command share, as Redis Cluster requires; `nil` if they differ. An
  /// invalid request without keys counts as slot 0, so that a shard reports the error.
  package static func commonSlot(
    _ command: Command, _ arguments: borrowing Arguments
  ) -> KeySlot? {
    var common: KeySlot?
    for position in command.keyPositions(of: arguments) {
      let slot = KeySlot(arguments[position])
      if let common, common != slot { return nil }
      common = slot
    }
    return common ?? KeySlot(clamping: 0)
  }

  /// The shard that owns all keys of a command; `nil` if there is none. With `whenSplit`, also
  /// `nil` if a running split will separate them.
  package func commonShard(
    _ command: Command, _ arguments: borrowing Arguments, whenSplit: Bool = false
  ) -> Int? {
    if isUnsharded { return 0 }
    var common: (shard: Int, futureOwner: Int)?
    for position in command.keyPositions(of: arguments) {
      let slot = KeySlot(arguments[position], keepingTogether: keptPatterns)
      let shard = shard(of: slot)
      let futureOwner = whenSplit ? futureOwner(of: slot) : shard
      if let common, common.futureOwner != futureOwner { return nil }
      common = (shard, futureOwner)
    }
    return common?.shard ?? 0
  }

  private func parts(_ command: Command, _ arguments: borrowing Arguments) -> [Route.Part] {
    var parts: [Route.Part] = []
    var partOfOwner: [Int: Int] = [:]
    for (key, position) in command.keyPositions(of: arguments).enumerated() {
      let slot = KeySlot(arguments[position])
      let futureOwner = futureOwner(of: slot)
      let part = partOfOwner[futureOwner] ?? parts.count
      if part == parts.count {
        partOfOwner[futureOwner] = part
        parts.append(Route.Part(shard: shard(of: slot), positions: [], keys: []))
      }
      parts[part].positions.append(position)
      parts[part].keys.append(key)
    }
    return parts
  }
}

extension Command {
  /// The slot of the first key of a request; 0 when it has none.
  package func slot(of arguments: borrowing Arguments) -> KeySlot {
    var positions = keyPositions(of: arguments)
    return positions.next().map { KeySlot(arguments[$0]) } ?? KeySlot(clamping: 0)
  }
}
