import CycladesPaxos

/// Deduplicates requests, so that resending one is idempotent.
///
/// The table is replicated state: every replica derives the same from the same entries. A session
/// is one run of a node. Its requests to a group are numbered 1, 2, 3… and applied only in that
/// order. A duplicate gets the cached replies. A request whose predecessor was lost in a leader
/// change is rejected, and resent after it.
///
/// Cached replies are bounded, because a snapshot holds them in one frame. One above
/// `replyBytesMax` is not cached, and above `allBytesMax` in total those of the least recently used
/// session are evicted. If such a response was lost, the outcome is unknown.
///
/// Beyond `sessionsMax` the least recently used session is evicted. A node whose session was
/// evicted must treat the outcome of its requests in flight as unknown.
struct SessionTable {
  /// The result of looking a request up.
  enum Verdict: Equatable {
    /// Apply it, then `record` its replies.
    case apply
    /// A duplicate, with its cached replies.
    case replay([UInt8])
    /// A duplicate whose replies the origin has acknowledged.
    case forgotten
    /// An earlier request is missing; `expected` is the next sequence number.
    case early(expected: UInt64)
  }

  private struct Session {
    var id: UInt64
    var next: UInt64
    var lastSlot: Slot
    var replies = CachedReplies()
  }

  private static let replyBytesMax = 4 << 20
  private let allBytesMax = Knobs.current.nodeReplyBytesMax

  private var sessions: [Session] = []
  /// The size of all cached replies.
  private var replyBytes = 0
  let sessionsMax: Int

  init(sessionsMax: Int = Knobs.current.nodeSessionsMax) {
    precondition(sessionsMax > 0)
    self.sessionsMax = sessionsMax
  }

  /// The number of sessions remembered.
  var count: Int { sessions.count }

  /// Classifies a request of the entry in `slot`, and evicts the replies below its floor.
  ///
  /// - Complexity: O(sessions), which is the number of nodes that wrote recently.
  mutating func admit(_ request: RequestHeader, slot: Slot) -> Verdict {
    let position = find(request.session, slot)
    sessions[position].lastSlot = slot
    replyBytes -= sessions[position].replies.remove(below: request.floor)
    let next = sessions[position].next
    if request.sequence == next { return .apply }
    if request.sequence > next { return .early(expected: next) }
    for reply in sessions[position].replies where reply.sequence == request.sequence {
      return .replay(reply.bytes)
    }
    return .forgotten
  }

  /// Caches the replies to a request that was admitted and applied. Returns equal bytes that the
  /// caller may hold while it reuses the array of `replies`.
  @discardableResult
  mutating func record(_ request: RequestHeader, replies: [UInt8]) -> [UInt8] {
    guard let position = sessions.firstIndex(where: { $0.id == request.session }) else {
      preconditionFailure("a request was applied without a session")
    }
    precondition(sessions[position].next == request.sequence, "requests are applied in order")
    sessions[position].next += 1
    let kept = replies.count <= Self.replyBytesMax ? replies : []
    sessions[position].replies.append(kept, sequence: request.sequence)
    let recorded = kept.isEmpty ? replies : sessions[position].replies.last!.bytes
    replyBytes += kept.count
    while replyBytes > allBytesMax {
      Coverage.mark(.nodeReplyEvicted)
      let holding = sessions.indices.filter { index in
        sessions[index].replies.contains { !$0.bytes.isEmpty }
      }
      let oldest = holding.min { sessions[$0].lastSlot < sessions[$1].lastSlot }!
      replyBytes -= sessions[oldest].replies.dropBytes()
    }
    return recorded
  }

  private mutating func find(_ id: UInt64, _ slot: Slot) -> Int {
    if let position = sessions.firstIndex(where: { $0.id == id }) { return position }
    if sessions.count == sessionsMax {
      Coverage.mark(.nodeSessionEvicted)
      // Evict the least recently used. Insertion order, the same on all replicas, breaks ties.
      let oldest = sessions.indices.min { sessions[$0].lastSlot < sessions[$1].lastSlot }!
      replyBytes -= sessions[oldest].replies.dropBytes()
      sessions.remove(at: oldest)
    }
    sessions.append(Session(id: id, next: 1, lastSlot: slot))
    return sessions.count - 1
  }

  // MARK: Snapshots

  /// Appends the whole table: the same bytes on every replica in the same slot.
  ///
  /// ```
  /// u32 count, then for each session, in insertion order:
  ///   u64 id, u64 next, u64 last slot, u32 count of replies,
  ///   then for each reply { u64 sequence, u32 size, bytes }
  /// ```
  func encode(into output: inout Reply) {
    output.append(littleEndian: UInt32(sessions.count))
    for session in sessions {
      output.append(littleEndian: session.id)
      output.append(littleEndian: session.next)
      output.append(littleEndian: session.lastSlot)
      output.append(littleEndian: UInt32(session.replies.count))
      for reply in session.replies {
        output.append(littleEndian: reply.sequence)
        output.append(littleEndian: UInt32(reply.bytes.count))
        output.append(contentsOf: reply.bytes)
      }
    }
  }

  /// Decodes a table; `nil` if the bytes are malformed.
  init?(_ input: inout ByteReader, sessionsMax: Int = Knobs.current.nodeSessionsMax) {
    self.init(sessionsMax: sessionsMax)
    guard let count = input.read(UInt32.self), count <= UInt32(sessionsMax) else { return nil }
    for _ in 0..<count {
      guard let id = input.read(UInt64.self), let next = input.read(UInt64.self), next >= 1,
        let lastSlot = input.read(Slot.self), let replyCount = input.read(UInt32.self)
      else { return nil }
      var session = Session(id: id, next: next, lastSlot: lastSlot)
      for _ in 0..<replyCount {
        guard let sequence = input.read(UInt64.self), let size = input.read(UInt32.self),
          let bytes = input.read(byteCount: Int(size))
        else { return nil }
        session.replies.append(bytes, sequence: sequence)
        replyBytes += bytes.count
      }
      sessions.append(session)
    }
  }
}
