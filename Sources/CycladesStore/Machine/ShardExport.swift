public import CycladesStateMachine

/// Exports of a shard, for backups and jobs.
extension StoreShard: ExportingMachine {
  package var isExporting: Bool { current.map { $0.isExport && !$0.isOver } ?? false }

  /// A point-in-time copy, like ``snapshot()``, for a reader that may be slow or stop early.
  ///
  /// The replication layer has priority: when it takes a snapshot, the copy is aborted and
  /// `ShardCopy.isWhole` stays false. Returns `nil` while another snapshot is being read.
  package func copy() -> ShardCopy? {
    guard current?.isOver ?? true else { return nil }
    let snapshot = ShardSnapshot(self)
    snapshot.isExport = true
    current = snapshot
    return ShardCopy(snapshot)
  }

  /// Restores the next part of a snapshot; see ``restore(_:)``.
  public func restore(part: [UInt8]) throws(StoreError) { try restore(part.rawSpan) }

  /// Whether ``restore(_:)`` has received a complete snapshot.
  public var isRestored: Bool { restorer?.hasEnded == true }

  /// The slot that decides a key's shard: its hash slot, unless it is kept together with others.
  package func slot(of key: RawSpan) -> KeySlot { shard.ownership.slot(of: key) }

  /// Visits, key by key, the commands that recreate each key in another store.
  ///
  /// The first command creates the key, and the others add to it, in order. Each has at most
  /// `argumentsMax` arguments after the key, and holds about 1 MiB or a single element, so any
  /// store that accepted the element accepts the command. Keys and hash fields that have expired by
  /// log time are skipped. The shard must not be used meanwhile.
  package func forEachKey(
    argumentsMax: Int = 1024, _ visit: (_ commands: [[[UInt8]]]) throws -> Void
  ) rethrows {
    var failure: (any Error)?
    _ = shard.table.scan(from: 0, count: .max) { key, stored in
      guard failure == nil, shard.ownership.owns(key) else { return }
      do {
        try visit(shard.commands(key, ValueKind(stored: stored), argumentsMax))
      } catch { failure = error }
    }
    if let failure { try { throw failure }() }
  }
}

extension Shard {
  /// The commands that recreate a key; see ``StoreShard/forEachKey(argumentsMax:_:)``.
  fileprivate func commands(
    _ name: RawSpan, _ kind: ValueKind, _ argumentsMax: Int
  ) -> [[[UInt8]]] {
    let key = name.array
    guard let entry = table.find(name) else {
      preconditionFailure("the table visits keys that it has")
    }
    let command: String
    switch kind {
    case .string: return KeyCommands.string(key, entry.value, expiringAt: entry.deadline)
    case .stream:
      return Collection(entry).streamCommands(key) + KeyCommands.expiry(key, at: entry.deadline)
    case .hash:
      var commands = KeyCommands("HSET", key, argumentsMax: argumentsMax)
      let fields = HashFields(entry, at: table.sums.time)
      fields.forEach { field, value in
        commands.add(field.array, value.array)
        if let deadline = fields.deadline(of: field) { commands.expire(field.array, at: deadline) }
        return true
      }
      return commands.finished(expiringAt: entry.deadline)
    case .list: command = "RPUSH"
    case .set: command = "SADD"
    default: command = "ZADD"
    }
    var commands = KeyCommands(command, key, argumentsMax: argumentsMax)
    Collection(entry).forEach { member, value in
      switch kind {
      case .sortedSet: commands.add(Array(String(value.double).utf8), member.array)
      default: commands.add(member.array)
      }
    }
    return commands.finished(expiringAt: entry.deadline)
  }
}

/// A point-in-time copy of a shard, which is read part by part.
package final class ShardCopy {
  private let snapshot: ShardSnapshot

  init(_ snapshot: ShardSnapshot) { self.snapshot = snapshot }

  /// The number of keys in the copy.
  package var keyCount: Int { Int(snapshot.head.count) }

  /// Appends the next part, of about `byteCountTarget` bytes. Returns false if the copy is complete
  /// or was aborted.
  package func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    snapshot.next(into: &part, byteCountTarget: byteCountTarget)
  }

  /// Whether the copy was read completely.
  package var isWhole: Bool { snapshot.isOver && !snapshot.wasAborted }
}
