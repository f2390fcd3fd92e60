internal import CycladesStateMachine

/// Identifies one command of a client session.
struct CommandNumber: Equatable {
  var session: UInt64
  /// 1, 2, 3, ... in the order in which the client issued the commands.
  var sequence: UInt64
  /// The acknowledgement floor: the client no longer waits for replies to lower sequences.
  var floor: UInt64

  init(session: UInt64, sequence: UInt64, floor: UInt64) {
    self.session = session
    self.sequence = sequence
    self.floor = floor
  }

  /// Parses the first three arguments of a packed command; `nil` if they are invalid.
  init?(_ parts: Arguments) {
    guard let session = parts.integer(0), let sequence = parts.integer(1),
      let floor = parts.integer(2), session > 0, floor > 0, sequence >= floor
    else { return nil }
    self.init(
      session: UInt64(session), sequence: UInt64(sequence), floor: UInt64(floor))
  }
}

/// Deduplicates the commands of clients that number them, so that a retry through any node executes
/// at most once.
///
/// The rules are those of Lee, Park, Kejriwal, Matsushita, Ousterhout: *Implementing
/// Linearizability at Large Scale and Low Latency* (SOSP 2015). A session caches its replies until
/// the client acknowledges them by raising the floor. The commands of a session may arrive in any
/// order.
///
/// - A command with a cached reply gets that reply.
/// - A command below the floor was acknowledged or abandoned, and is rejected.
/// - Any other command is executed.
///
/// The shard assigns session IDs and never reuses one, so a command of an evicted session is
/// rejected and never mistaken for a new one. Eviction is therefore always safe, and memory is
/// bounded: beyond `sessionsMax` the least recently used session is evicted, and beyond `bytesMax`
/// the cached replies of the least recently used sessions are. An evicted reply, or one that does
/// not fit at all, leaves a marker that its command was executed.
struct ClientSessions: Equatable {
  static var sessionsMax: Int { Knobs.current.clientSessionsMax }
  private let bytesMax = Knobs.current.clientReplyBytesMax

  enum Verdict: Equatable {
    case perform
    case replay([UInt8])
    case refuse(ShardError)
  }

  private struct Session: Equatable {
    var id: UInt64
    var floor: UInt64 = 1
    /// The log slot of the session's last use.
    var lastSlot: UInt64
    /// Sorted by sequence; `bytes` is `nil` if the reply was evicted or did not fit.
    var replies: [(sequence: UInt64, bytes: [UInt8]?)] = []

    static func == (a: Session, b: Session) -> Bool {
      a.id == b.id && a.floor == b.floor && a.lastSlot == b.lastSlot
        && a.replies.elementsEqual(b.replies) { $0.sequence == $1.sequence && $0.bytes == $1.bytes }
    }
  }

  /// Sorted by ID.
  private var sessions: [Session] = []

  /// The estimated memory of the sessions and their replies.
  private(set) var byteCount = 0

  /// The part of `byteCount` that cached replies take.
  private var keptBytes = 0

  /// The ID of the newest session.
  var lastID: UInt64 = 0

  /// No session with a higher ID was evicted from this shard, or from those that its slots came from.
  /// `nil` below cluster version 6.
  var evictedThrough: UInt64?

  private static let sessionBytes = 64
  private static let replyBytes = 32
  private static let roomBytes = 1 << 20

  /// The number of sessions.
  var count: Int { sessions.count }

  /// Opens a session and returns its ID.
  ///
  /// - Parameter shard: `nil` below cluster version 5; see ``SessionID``.
  mutating func open(slot: UInt64, in shard: UInt32? = nil, anchor: KeySlot? = nil) -> UInt64 {
    if sessions.count == Self.sessionsMax {
      let oldest = sessions.indices.min { sessions[$0].lastSlot < sessions[$1].lastSlot }!
      let gone = sessions.remove(at: oldest)
      Coverage.mark(.clientSessionEvicted)
      noteEviction(of: gone.id)
      byteCount -= Self.sessionBytes
      for reply in gone.replies { account(reply.bytes, -1) }
    }
    // Log slots only grow, but one entry may open several sessions.
    lastID = max(lastID + 1, slot << 10)
    if let shard { lastID = SessionID.next(after: lastID, shard: shard, anchor: anchor) }
    sessions.append(Session(id: lastID, lastSlot: slot))
    byteCount += Self.sessionBytes
    return lastID
  }

  private mutating func noteEviction(of id: UInt64) {
    evictedThrough = evictedThrough.map { max($0, id) }
  }

  /// Begins to record evictions, and assumes the worst of the time before.
  mutating func trackEvictions(mayHaveMerged: Bool) {
    evictedThrough = evictedThrough ?? (mayHaveMerged || count == Self.sessionsMax ? lastID : 0)
  }

  private func mayHaveEvicted(_ id: UInt64) -> Bool {
    index(of: id) == nil && evictedThrough.map { id <= $0 } ?? (count == Self.sessionsMax)
  }

  /// Below cluster version 6, anchors make no difference to a merge.
  private func anchor(of id: UInt64) -> Int? {
    evictedThrough == nil ? nil : SessionID.anchor(of: id).map { Int($0.rawValue) }
  }

  private func rank(of id: UInt64) -> (Int, UInt64) { (anchor(of: id) == nil ? 0 : 1, id) }

  /// Adds the sessions of a shard that is merged into this one. Both have a session that was opened
  /// before they were split. If one of them may have evicted it, its replies are incomplete, so it ends.
  /// The owner of an anchor has all replies of its session.
  mutating func formUnion(_ other: ClientSessions, slots: (own: Range<Int>, other: Range<Int>)) {
    var (united, other) = ([UInt64: Session](), other)
    // Shards reach a cluster version one by one.
    if evictedThrough ?? other.evictedThrough != nil {
      trackEvictions(mayHaveMerged: true)
      other.trackEvictions(mayHaveMerged: true)
    }
    for (one, slots, rest) in [(self, slots.own, other), (other, slots.other, self)] {
      for session in one.sessions where SessionID.isUnique(session.id) {
        if rest.mayHaveEvicted(session.id), anchor(of: session.id).map(slots.contains) != true {
          Coverage.mark(.evictedSessionDroppedAtMerge)
          continue
        }
        var both = united[session.id] ?? session
        both.floor = max(both.floor, session.floor)
        let replies = Dictionary((both.replies + session.replies).map { ($0.sequence, $0.bytes) }) {
          $0 ?? $1
        }
        both.replies = replies.keys.filter { $0 >= both.floor }.sorted().map { ($0, replies[$0]!) }
        united[session.id] = both
      }
    }
    // If there are too many, the oldest go, but those with an anchor last: a job fails without its own.
    let all = united.values.sorted { rank(of: $0.id) < rank(of: $1.id) }
    sessions = all.suffix(Self.sessionsMax).sorted { $0.id < $1.id }
    for id in all.dropLast(count).map(\.id) + [other.evictedThrough ?? 0] { noteEviction(of: id) }
    (lastID, byteCount, keptBytes) = (max(lastID, other.lastID), count * Self.sessionBytes, 0)
    for reply in sessions.flatMap(\.replies) { account(reply.bytes, 1) }
  }

  /// Drops all sessions. From cluster version 5, their IDs are never assigned again.
  mutating func removeAll(lastID new: UInt64 = 0, _ version: ClusterVersion) {
    let floor = version.has(.anchoredSessions) ? lastID : 0
    self = ClientSessions()
    lastID = max(floor, new)
    if version.has(.trackedEvictions) { evictedThrough = new }
  }

  /// Decides whether to execute a command, and drops the cached replies below its floor.
  ///
  /// - Complexity: O(log *s* + *w*) for *s* sessions with *w* replies kept.
  mutating func admit(_ number: CommandNumber, slot: UInt64) -> Verdict {
    guard let index = index(of: number.session) else {
      return .refuse(.unknownSession)
    }
    sessions[index].lastSlot = slot
    if number.floor > sessions[index].floor {
      sessions[index].floor = number.floor
      let kept = sessions[index].replies.firstIndex { $0.sequence >= number.floor }
      let end = kept ?? sessions[index].replies.count
      for reply in sessions[index].replies[..<end] { account(reply.bytes, -1) }
      sessions[index].replies.removeSubrange(..<end)
    }
    guard number.sequence >= sessions[index].floor else {
      return .refuse(.staleSequence)
    }
    guard number.sequence - sessions[index].floor < StoreLimits.sessionWindowMax else {
      return .refuse(.sessionWindowFull)
    }
    let place = place(of: number.sequence, index)
    let replies = sessions[index].replies
    guard place < replies.count, replies[place].sequence == number.sequence else { return .perform }
    guard let bytes = replies[place].bytes else {
      return .refuse(.replyLost)
    }
    return .replay(bytes)
  }

  /// Caches the reply to a command that was admitted and executed.
  mutating func record(_ number: CommandNumber, reply: [UInt8]) {
    guard let index = index(of: number.session) else {
      preconditionFailure("a command was executed without its session")
    }
    let size = Self.keptBytes(reply)
    let fits = keptBytes + size <= bytesMax || makeRoom(for: size, in: index)
    let kept = fits ? reply : nil
    account(kept, 1)
    sessions[index].replies.insert((number.sequence, kept), at: place(of: number.sequence, index))
  }

  /// Evicts the replies of other sessions, least recently used first, until a reply of this session
  /// fits. Returns false, and evicts nothing, if this session alone would exceed the limit.
  private mutating func makeRoom(for size: Int, in index: Int) -> Bool {
    let own = sessions[index].replies.reduce(0) { $0 + Self.keptBytes($1.bytes) }
    guard own + size <= bytesMax else { return false }
    Coverage.mark(.clientReplyEvicted)
    // Free some extra, so that not every reply has to scan all sessions.
    let end = bytesMax - max(size, Self.roomBytes)
    // Ties are broken by session ID, so that all replicas agree.
    let others = sessions.indices.filter { $0 != index }
      .sorted { (sessions[$0].lastSlot, $0) < (sessions[$1].lastSlot, $1) }
    for other in others where keptBytes > end {
      for place in sessions[other].replies.indices {
        account(sessions[other].replies[place].bytes, -1)
        sessions[other].replies[place].bytes = nil
        account(nil, 1)
      }
    }
    return true
  }

  /// Accounts for a reply that is added (`step` 1) or removed (-1).
  private mutating func account(_ reply: [UInt8]?, _ step: Int) {
    byteCount += step * (Self.replyBytes + (reply?.count ?? 0))
    keptBytes += step * Self.keptBytes(reply)
  }

  private static func keptBytes(_ reply: [UInt8]?) -> Int {
    reply.map { replyBytes + $0.count } ?? 0
  }

  private func index(of id: UInt64) -> Int? {
    let index = sessions.partition { $0.id >= id }
    return index < sessions.count && sessions[index].id == id ? index : nil
  }

  /// The index at which a command's reply is, or would be inserted.
  private func place(of sequence: UInt64, _ index: Int) -> Int {
    sessions[index].replies.partition { $0.sequence >= sequence }
  }
}

// MARK: - Snapshots

extension ClientSessions {
  /// Appends one session, after its record tag; see ``SnapshotFormat``. Replies beyond `repliesMax`
  /// bytes are written as evicted.
  func encode(
    _ index: Int, into part: inout Reply, lastSlot: UInt64? = nil, repliesMax: Int = .max
  ) {
    let start = part.byteCount
    let session = sessions[index]
    part.append(littleEndian: session.id)
    part.append(littleEndian: session.floor)
    part.append(littleEndian: lastSlot ?? session.lastSlot)
    part.append(littleEndian: UInt32(session.replies.count))
    for reply in session.replies {
      let room = repliesMax - (part.byteCount - start)
      let kept = reply.bytes.flatMap { $0.count <= room ? $0 : nil }
      part.append(littleEndian: reply.sequence)
      part.append(kept == nil ? 0 : 1)
      part.append(littleEndian: UInt32(kept?.count ?? 0))
      part.append(contentsOf: kept ?? [])
    }
  }

  /// Decodes and adds one session.
  mutating func decode(_ reader: inout ByteReader) throws(RecordError) {
    let id: UInt64 = try reader.integer()
    let floor: UInt64 = try reader.integer()
    let lastSlot: UInt64 = try reader.integer()
    let count: UInt32 = try reader.integer()
    var session = Session(id: id, floor: floor, lastSlot: lastSlot)
    guard id > sessions.last?.id ?? 0, id <= lastID, floor > 0, sessions.count < Self.sessionsMax,
      UInt64(count) <= StoreLimits.sessionWindowMax
    else { throw reader.damage(.invalidSession) }
    for _ in 0..<count {
      let sequence: UInt64 = try reader.integer()
      let isKept: UInt8 = try reader.integer()
      let size: UInt32 = try reader.integer()
      let bytes = try reader.span(size)
      guard sequence >= floor, sequence - floor < StoreLimits.sessionWindowMax,
        sequence > session.replies.last?.sequence ?? 0, isKept <= 1, isKept == 1 || size == 0
      else { throw reader.damage(.invalidSession) }
      session.replies.append((sequence, isKept == 1 ? bytes.array : nil))
    }
    sessions.append(session)
    byteCount += Self.sessionBytes
    for reply in session.replies { account(reply.bytes, 1) }
  }
}

extension Array {
  /// The first index whose element satisfies a predicate that all later elements satisfy too.
  fileprivate func partition(_ isAtOrAfter: (Element) -> Bool) -> Int {
    var (low, high) = (0, count)
    while low < high {
      let middle = (low + high) / 2
      if isAtOrAfter(self[middle]) { high = middle } else { low = middle + 1 }
    }
    return low
  }
}
