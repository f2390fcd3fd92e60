public import CycladesReplication

/// Copies of a shard for those who keep them elsewhere.
extension StoreShard: LendingMachine {
  package var isLent: Bool { current.map { $0.isLent && !$0.isOver } ?? false }

  /// The state as of this call, like ``snapshot()``, for somebody who reads it slowly or not to the
  /// end. It yields to the replication layer: when that takes a snapshot, the copy ends early, and
  /// ``ShardCopy/isWhole`` stays false. `nil` while another snapshot is being read.
  public func copy() -> ShardCopy? {
    guard current?.isOver ?? true else { return nil }
    let snapshot = ShardSnapshot(self)
    snapshot.isLent = true
    current = snapshot
    return ShardCopy(snapshot)
  }

  /// Takes in the next part of a snapshot; see ``restore(_:)``.
  public func restore(part: [UInt8]) throws(StoreError) { try restore(part.rawSpan) }

  /// Whether ``restore(_:)`` was given a whole snapshot.
  public var isRestored: Bool { restoration?.hasEnded == true }

  /// The commands that make each key anew in another store, one key after the other: the first one
  /// makes it, the others add to it, in order. They have at most `argumentsMax` arguments behind the key, and
  /// about 1 MiB, or one element, so that every store takes them that took the element. What ended by the
  /// shard's own time is left out. The shard must not be used meanwhile.
  public func forEachKey(
    argumentsMax: Int = 1024, _ visit: (_ commands: [[[UInt8]]]) throws -> Void
  ) rethrows {
    var failure: (any Error)?
    _ = shard.table.scan(from: 0, count: .max) { key, stored in
      guard failure == nil, shard.custody.owns(key) else { return }
      do {
        try visit(shard.commands(key, ValueKind(stored: stored), argumentsMax))
      } catch { failure = error }
    }
    if let failure { try { throw failure }() }
  }
}

extension Shard {
  /// The commands that make a key anew; see ``StoreShard/forEachKey(argumentsMax:_:)``.
  fileprivate func commands(
    _ name: RawSpan, _ kind: ValueKind, _ argumentsMax: Int
  ) -> [[[UInt8]]] {
    let key = name.array
    guard let entry = table.find(name) else {
      preconditionFailure("the table visits keys that it has")
    }
    let command: String
    switch kind {
    case .string: return KeyCommands.string(key, entry.value, endingAt: entry.deadline)
    case .stream:
      return Collection(entry).streamCommands(key) + KeyCommands.end(key, at: entry.deadline)
    case .hash: command = "HSET"
    case .list: command = "RPUSH"
    case .set: command = "SADD"
    default: command = "ZADD"
    }
    var commands = KeyCommands(command, key, argumentsMax: argumentsMax)
    Collection(entry).forEach { member, value in
      switch kind {
      case .hash: commands.add(member.array, value.array)
      case .sortedSet: commands.add(Array(String(value.double).utf8), member.array)
      default: commands.add(member.array)
      }
    }
    return commands.ending(at: entry.deadline)
  }
}

/// A copy of a shard while it is read out.
public final class ShardCopy {
  private let snapshot: ShardSnapshot

  init(_ snapshot: ShardSnapshot) { self.snapshot = snapshot }

  /// The number of keys in all.
  public var keyCount: Int { Int(snapshot.head.count) }

  /// Appends the next part, of about `byteCountTarget` bytes; false when there is none, because all
  /// was read, or because the copy had to yield.
  public func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    snapshot.next(into: &part, byteCountTarget: byteCountTarget)
  }

  /// Whether all was read.
  public var isWhole: Bool { snapshot.isOver && !snapshot.hasYielded }
}
