internal import CycladesStateMachine

// The leader of a shard offers keys by its own access statistics. The eviction goes through the log
// like any other write.
extension StoreShard {
  /// The limits of an offer, which keep its query and its log entry short.
  private static let victimsMax = 2048
  private static let victimNameBytesMax = 256 << 10

  /// Says for which policy uses are recorded, and sets their time, in monotonic milliseconds.
  package func track(_ policy: MemoryPolicy, now: UInt64) {
    shard.table.track(policy, isLeading: shard.outbox != nil, now: now)
  }

  package func evictableCount(_ policy: MemoryPolicy) -> Int {
    shard.ownership.isOwner ? shard.table.evictableCount(policy) : 0
  }

  /// The keys that were evicted since the last call, and those of them while this replica led.
  package func takeEvictionCounts() -> (all: Int, led: Int) {
    exchange(&evictionCounts, with: (0, 0))
  }

  /// The part of `ownBytes` that transactions hold for a moment. No key is evicted for it.
  package var stagedBytes: Int { shard.ownership.isOwner ? participant.workspaces.usedBytes : 0 }

  /// The rest of `ownBytes`.
  package var storedBytes: Int { ownBytes - stagedBytes }

  /// What a key adds to ``usedBytes``; 0 if it is missing.
  package func usedBytes(of key: RawSpan) -> Int { Int(clamping: shard.table.usedBytes(of: key)) }

  /// Whether a large command would extend a value until it displaced all other keys of a cache, and
  /// then itself.
  func outgrows(_ limit: Int, _ command: Command, _ arguments: borrowing Arguments) -> Bool {
    let byteCount = arguments.bytes.byteCount
    return byteCount > limit / 64 && Self.appending.contains(command.name)
      && usedBytes(of: arguments[0]) + byteCount > limit
  }

  private static let appending: Set = ["append", "lpush", "rpush", "lpushx", "rpushx"]

  /// Offers about `byteCount` bytes of keys, but of many keys at most a sixteenth.
  ///
  /// - Complexity: O(1) per key.
  package func offer(_ byteCount: Int, _ policy: MemoryPolicy) -> EvictionOffer {
    var offer = EvictionOffer(
      clusterVersion: clusterVersion, tableBytes: Int(shard.table.sums.usedBytes),
      storedBytes: storedBytes,
      evictableCount: evictableCount(policy))
    guard offer.evictableCount > 0 else { return offer }
    var left = byteCount
    var seenCount = 0
    var nameBytes = 0
    repeat {
      let sample = shard.table.victims(policy, isFirst: seenCount == 0)
      if sample.isEmpty { break }
      seenCount += sample.count
      for (key, coldness) in sample where nameBytes < Self.victimNameBytesMax {
        let size = usedBytes(of: key.rawSpan)
        // Keys that have expired, or moved to another shard, are being removed anyway.
        guard size > 0, shard.ownership.owns(key.rawSpan), !isLocked(key.rawSpan) else { continue }
        let version = shard.table.version(of: key.rawSpan)
        offer.victims.append(.init(key: key, version: version, byteCount: size, coldness: coldness))
        left -= size
        nameBytes += key.count
      }
    } while (left > 0 || offer.victims.isEmpty) && seenCount < Self.victimsMax
    offer.victims.sort { $0.coldness > $1.coldness }
    return offer
  }

  func appendOffer(_ parts: Arguments, _ reply: inout Reply) {
    guard parts.count == 2, let number = parts.integer(0).flatMap(UInt8.init(exactly:)),
      let policy = MemoryPolicy(number: number), let byteCount = parts.integer(1), byteCount >= 0
    else { return reply.appendError("ERR malformed command") }
    offer(Int(byteCount), policy).encode(into: &reply)
  }

  /// Applies `EvictionOffer.eviction(ofFirst:)`.
  func evict(_ parts: Arguments, isConditional: Bool, _ reply: inout Reply) {
    guard !isConditional || parts.count > 0 && parts[0].byteCount == 8 * parts.count else {
      return reply.appendError("ERR malformed command")
    }
    shard.prefetch(parts)
    var count = 0
    for index in (isConditional ? 1 : 0)..<parts.count where !isLocked(parts[index]) {
      if isConditional {
        guard let floor = parts[0].littleEndianInteger(as: UInt64.self),
          shard.table.sums.usedBytes > floor
        else {
          break
        }
        let version = parts[0].littleEndianInteger(at: 8 * index, as: UInt64.self)
        guard shard.table.version(of: parts[index]) == version else { continue }
      }
      guard shard.table.remove(parts[index]) else { continue }
      shard.notify(.evicted, "evicted", parts[index])
      count += 1
    }
    let isLeading = shard.outbox != nil
    shard.table.noteEviction(isLeading: isLeading)
    evictionCounts.all += count
    if isLeading { evictionCounts.led += count }
    reply.appendInteger(Int64(count))
  }

  private func isLocked(_ key: RawSpan) -> Bool {
    shard.locks.blocks(key, Footprint.hash(key), isWrite: true)
  }
}

extension StoreShard: UnloadableMachine {}

extension StoreShard: BoundedMachine {
  /// Lets amplifying commands grow the data by this many bytes while this replica leads; `nil` for
  /// no limit.
  ///
  /// - Parameter burst: replaces that in a cache, from cluster version 7: what each command may add,
  ///   and all together.
  package func bound(growth byteCount: Int?, burst: (each: Int, total: Int)? = nil) {
    let used = Int(shard.table.sums.usedBytes)
    if let burst, clusterVersion.has(.boundPerCommand) {
      stateBytesMax = EntryBound(shardBytes: used + burst.total, commandBytes: burst.each).rawValue
    } else {
      stateBytesMax = byteCount.map { UInt64(max(used + $0, 1)) } ?? 0
    }
  }
}
