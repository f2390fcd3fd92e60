import CycladesReplication
internal import CycladesClient
internal import CycladesMapReduce
internal import CycladesStatus
internal import CycladesStore

/// The sessions, one per shard, through which a job's workers write to a store.
///
/// A shard executes each sequence number of a session at most once, whoever sends it. Any number of
/// workers can therefore write the same part at any time: a batch is never applied twice, even if a
/// client has changed its keys since. Using the highest number ends the session and fences the job.
///
/// After a split, a batch is a transaction across shards, decided where the session's first slot is.
///
///   1         heartbeat; a shard evicts its least recently used sessions
///   2, 3      the driver sets the job marker
///   4         the first writer deletes an earlier job's success marker
///   5, 6, …   the batches of a part
///   success   the driver sets the success marker
///   end       the driver of a failed job, or of the next job, ends the session
struct StoreWriting: Codable, Equatable, Sendable {
  var servers: [String]
  var prefix: String
  /// Client addresses of all nodes.
  var nodes: [String]
  /// The shards when the job began, in slot order. Each is one output part.
  var shards: [Shard]
  /// Whether the prefix was empty when the job began, so that all its keys are the job's own.
  var wasVacant: Bool?

  struct Shard: Codable, Equatable, Sendable {
    var firstSlot: Int
    var lastSlot: Int
    var session: Int

    func has(_ key: [UInt8]) -> Bool {
      let slot = Int(KeySlot(key.rawSpan).rawValue)
      return (firstSlot...lastSlot).contains(slot)
    }
  }

  enum Number {
    static let heartbeat = 1
    static let begin = 2
    static let marked = 3
    static let started = 4
    static let firstBatch = 5
    static let success = 1 << 40
    static let cleared = success + 1
    static let end = 1 << 41
  }

  var place: StorePlace { StorePlace(servers: servers, prefix: prefix) }

  /// The shard that had a key when the job began.
  func shard(of key: [UInt8]) -> Shard {
    guard let shard = shards.first(where: { $0.has(key) }) else {
      preconditionFailure("a store has a shard for every slot")
    }
    return shard
  }
}

extension StoreWriting.Shard {
  /// The range, cut wherever a shard of the report begins. Shard IDs are not in slot order.
  func parts(in report: StatusReport) -> [Self] {
    let cuts = report.shards.map(\.firstSlot).filter { firstSlot < $0 && $0 <= lastSlot }.sorted()
    return zip([firstSlot] + cuts, cuts + [lastSlot + 1]).map {
      Self(firstSlot: $0, lastSlot: $1 - 1, session: session)
    }
  }

  /// One key in the first slot and one in the last. Slot ranges are contiguous, so a shard that
  /// owns both owns the whole range.
  var ends: [[UInt8]] {
    [firstSlot, lastSlot].map { slot in
      let bytes = StoreWriting.Shard.keys[slot]
      return [UInt8(truncatingIfNeeded: bytes), UInt8(bytes >> 8)]
    }
  }

  /// A two-byte key for each slot. Two bytes produce every CRC16 value.
  private static let keys: [UInt16] = {
    var keys = [UInt16](repeating: 0, count: KeySlot.count)
    for key in 0...UInt16.max {
      let bytes = [UInt8(truncatingIfNeeded: key), UInt8(key >> 8)]
      keys[Int(KeySlot(bytes.rawSpan).rawValue)] = key
    }
    return keys
  }()
}

extension ShardLink {
  /// Calls `act` for a slot range. If it fails with CROSSSLOT because several shards own the range,
  /// calls it for the share of each, in slot order.
  mutating func divide(
    _ shard: StoreWriting.Shard,
    _ act: (inout ShardLink, StoreWriting.Shard) async throws -> Void
  ) async throws {
    do {
      try await act(&self, shard)
    } catch let error as StoreServerError where error.kind == "CROSSSLOT" {
      let answer = try await ask([Array("CYCLADES".utf8), Array("STATUS".utf8)])
      for part in shard.parts(in: try StatusReport(json: answer.bytes ?? [])) {
        try await divide(part, act)
      }
    }
  }

  /// Opens a session on the shard that owns the whole slot range of `shard`.
  mutating func beginSession(in shard: StoreWriting.Shard) async throws -> StoreWriting.Shard {
    let words = ["CYCLADES", "SESSION", "\(shard.firstSlot)", "\(shard.lastSlot)"]
    let reply = try await ask(words.map { Array($0.utf8) })
    guard let session = reply.integer else {
      throw StoreServerError("PROTOCOL unexpected reply to SESSION: \(reply)")
    }
    var shard = shard
    shard.session = session
    return shard
  }

  /// Uses up a sequence number on every shard that now owns part of the range, and runs `command`
  /// on the one that owns `key`.
  ///
  /// An unknown session is ignored, because it accepts no writes anyway.
  mutating func spend(
    _ number: Int, in shard: StoreWriting.Shard, for key: [UInt8]? = nil, _ command: [[UInt8]] = []
  ) async throws {
    try await divide(shard) { link, successor in
      var commands = successor.ends.map { [Array("EXISTS".utf8), $0] }
      if let key, successor.has(key) { commands.append(command) }
      do {
        _ = try await link.once(number, in: successor, commands)
      } catch let error as StoreServerError where error.kind == "NOSESSION" {}
    }
  }

  /// Runs commands atomically, unless this sequence number or a higher one was already used.
  ///
  /// - Returns: The replies, also for a duplicate, or nil if the number is stale.
  mutating func once(
    _ number: Int, in shard: StoreWriting.Shard, _ commands: [[[UInt8]]]
  ) async throws -> [StoreReply]? {
    // Batches are sent in order, so all lower numbers can be acknowledged.
    var words = ["CYCLADES", "ONCE", "\(shard.session)", "\(number)", "\(number)", "EXEC"]
      .map { Array($0.utf8) }
    words.append(Array("\(commands.count)".utf8))
    for command in commands {
      words.append(Array("\(command.count)".utf8))
      words += command
    }
    do {
      let replies = try await ask(words).array ?? []
      for case .error(let error) in replies { throw error }
      return replies
    } catch let error as StoreServerError where error.kind == "STALESEQUENCE" {
      return nil
    } catch let error as StoreServerError where error.kind == "REPLYLOST" {
      return []
    }
  }
}
