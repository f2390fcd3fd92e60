/// Where a data command goes.
public enum Route: Hashable, Sendable {
  /// The keys that one shard has to answer for: their positions among the command's arguments, and
  /// which of the command's keys they are, counted from 0.
  public struct Part: Hashable, Sendable {
    /// The shard.
    public let shard: Int
    /// The positions of the keys, for ``PackedCommand/part(_:_:positions:_:)``.
    public internal(set) var positions: [Int]
    /// The numbers of the keys, for ``ReplyJoin/add(_:keys:)``.
    public internal(set) var keys: [Int]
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
  /// - Parameter isVisited: whether a SCAN is to begin with a shard; one that it is in, it ends.
  /// - Complexity: O(*k*) for *k* keys; allocates only for a command that is split.
  public func route(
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
      return commonShard(command, arguments).map { .shard($0) } ?? .crossSlot
    case .keys(let join):
      // Where a shard is about to be split, its keys are taken apart before they must be.
      if let shard = commonShard(command, arguments, whenSplit: true) { return .shard(shard) }
      return .parts(parts(command, arguments), join)
    }
  }

  /// The shard at which a SCAN goes on, and the command for it; see ``ScanCursor``.
  private func scan(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion,
    _ isVisited: (Int) -> Bool
  ) -> Route {
    let given = ScanCursor(arguments[1])
    var current = shard(of: KeySlot(clamping: given?.slot ?? 0))
    if let given, given.position == 0, !isVisited(current) {
      guard let first = shard(behind: current, isVisited) else { return .nothing }
      current = first
    }
    var range = slots(of: current)
    var behind = shard(behind: current, isVisited).map(slots(of:))
    // It has passed over slots that were frozen: whoever has these in the end is to begin them anew.
    if let split = split(of: current), given?.isOfLowerPart(of: range) == true {
      (range, behind) = (range.lowerBound..<split.slot, split.slot..<range.upperBound)
    }
    let cursor = given?.adapted(to: range).rawValue
    let next = behind.map { ScanCursor(slots: $0, position: 0).rawValue } ?? 0
    return .packed(
      current, PackedCommand.scan(command, arguments, from: cursor, next: next, version))
  }

  /// The first of the shards behind one, in the order of their slots, that is visited.
  private func shard(behind shard: Int, _ isVisited: (Int) -> Bool) -> Int? {
    var next = slots(of: shard).upperBound
    while next < KeySlot.count {
      let candidate = self.shard(of: KeySlot(clamping: next))
      if isVisited(candidate) { return candidate }
      next = slots(of: candidate).upperBound
    }
    return nil
  }

  /// The slot that all keys of a command share, as a cluster demands; `nil` when they do not. A
  /// request without keys, which is then in error, counts as one of slot 0: a shard says so.
  public static func commonSlot(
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

  /// The shard of all keys of a command; `nil` when there is none, or with `whenSplit`, when there soon
  /// will be none.
  private func commonShard(
    _ command: Command, _ arguments: borrowing Arguments, whenSplit: Bool = false
  ) -> Int? {
    var common: (shard: Int, heir: Int)?
    for position in command.keyPositions(of: arguments) {
      let slot = KeySlot(arguments[position])
      let shard = shard(of: slot)
      let heir = whenSplit ? heir(of: slot) : shard
      if let common, common.heir != heir { return nil }
      common = (shard, heir)
    }
    return common?.shard ?? 0
  }

  private func parts(_ command: Command, _ arguments: borrowing Arguments) -> [Route.Part] {
    var parts: [Route.Part] = []
    var partOfHeir: [Int: Int] = [:]
    for (key, position) in command.keyPositions(of: arguments).enumerated() {
      let slot = KeySlot(arguments[position])
      let heir = heir(of: slot)
      let part = partOfHeir[heir] ?? parts.count
      if part == parts.count {
        partOfHeir[heir] = part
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
  public func slot(of arguments: borrowing Arguments) -> KeySlot {
    var positions = keyPositions(of: arguments)
    return positions.next().map { KeySlot(arguments[$0]) } ?? KeySlot(clamping: 0)
  }
}
