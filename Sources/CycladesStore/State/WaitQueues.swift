internal import CycladesStateMachine

/// The replicated FIFO queues of the clients that are blocked on a shard's keys, at all nodes.
///
/// The queues only decide whose turn it is. An element stays in its key until the waiter's own
/// attempt takes it, so none is lost with a client or a node. And the queues are soft state: a
/// waiter keeps its ticket, and regains its place with it after it was dropped or its key has moved
/// to another shard. Splits and backups therefore do not carry them.
struct WaitQueues {
  /// The waiters for one key.
  private struct Line {
    var queues: [Waiter.Resource: [Waiter]] = [:]
    /// The command that first added elements since the key was last found empty.
    var filledBy: UInt64?

    /// Returns whether it is the only waiter.
    mutating func insert(_ waiter: Waiter) -> Bool {
      let (wasEmpty, index) = (queues.isEmpty, position(of: waiter))
      queues[waiter.resource, default: []].insert(waiter, at: index)
      return wasEmpty
    }

    /// Returns whether it was the only waiter.
    mutating func remove(_ waiter: Waiter) -> Bool {
      let (index, place) = (position(of: waiter), queues.index(forKey: waiter.resource)!)
      queues.values[place].remove(at: index)
      if queues.values[place].isEmpty { queues.remove(at: place) }
      return queues.isEmpty
    }

    /// The number of waiters that precede one in its queue.
    private func position(of waiter: Waiter) -> Int {
      let queue = queues[waiter.resource] ?? []
      var (low, high) = (0, queue.count)
      while low < high {
        let middle = (low + high) / 2
        if queue[middle].precedes(waiter) { low = middle + 1 } else { high = middle }
      }
      return low
    }
  }

  /// The waiters of one origin.
  private struct Registration {
    let epoch: UInt64
    var waiters: [UInt64: Waiter] = [:]
  }

  /// The keys that have waiters.
  let watch = KeyWatch()
  /// The keys whose elements the current attempt must leave alone.
  var withheld: Set<HashedKey> = []

  /// The number of waiters that read streams.
  private(set) var readerCount = 0

  private var lines: [HashedKey: Line] = [:]
  private var origins: [WaitOrigin: Registration] = [:]
  private var byteCount = 0
  private var lastTicket: UInt64 = 0
  /// Counts the commands that are applied while there are waiters; a script or a transaction is
  /// one.
  private var commandCount: UInt64 = 0

  /// The size limit of all waiters together.
  private static let bytesMax = 16 << 20

  var isEmpty: Bool { byteCount == 0 }

  /// Whether there ever was a waiter, in which case snapshots must carry the counters.
  var hasCounted: Bool { lastTicket > 0 }

  func waiter(_ id: UInt64, of origin: WaitOrigin) -> Waiter? { origins[origin]?.waiters[id] }

  /// 0 if the origin has no waiters.
  func epoch(of origin: WaitOrigin) -> UInt64 { origins[origin]?.epoch ?? 0 }

  /// The queues of a key, each with its longest waiter first.
  func queues(of key: [UInt8]) -> [Waiter.Resource: [Waiter]] {
    lines[HashedKey(key)]?.queues ?? [:]
  }

  // MARK: - Joining and leaving

  /// Queues a waiter, and gives it a ticket unless it has one. Returns false if there is no room.
  mutating func add(_ waiter: Waiter, at time: UInt64) -> Bool {
    guard byteCount + waiter.byteCount <= Self.bytesMax else { return false }
    // Tickets follow log time, so that those of different shards compare.
    lastTicket = max(lastTicket + 1, time << 10)
    if waiter.ticket == .max { waiter.ticket = lastTicket }
    if origins[waiter.origin] == nil { origins[waiter.origin] = Registration(epoch: lastTicket) }
    lastTicket = max(lastTicket, waiter.ticket)
    insert(waiter)
    return true
  }

  private mutating func insert(_ waiter: Waiter) {
    origins[waiter.origin]!.waiters[waiter.id] = waiter
    byteCount += waiter.byteCount
    if waiter.readsStreams { readerCount += 1 }
    for key in waiter.keys {
      if lines[HashedKey(key), default: Line()].insert(waiter) { watch.insert(key) }
    }
  }

  /// Takes a queued waiter off its queues, which may give others their turn.
  mutating func remove(_ waiter: Waiter) {
    origins[waiter.origin]!.waiters[waiter.id] = nil
    if origins[waiter.origin]!.waiters.isEmpty { origins[waiter.origin] = nil }
    byteCount -= waiter.byteCount
    if waiter.readsStreams { readerCount -= 1 }
    for key in waiter.keys {
      if lines[HashedKey(key)]!.remove(waiter) {
        lines[HashedKey(key)] = nil
        watch.remove(key)
      }
      watch.note(key.rawSpan)
    }
  }

  mutating func removeAll(of origin: WaitOrigin) {
    let waiters = origins[origin].map { Array($0.waiters.values) } ?? []
    for waiter in waiters.sorted(by: { $1.precedes($0) }) { remove(waiter) }
  }

  /// Removes the waiters that an origin's reactor left behind in its earlier runs.
  mutating func removePredecessors(of origin: WaitOrigin) {
    guard origins[origin] == nil else { return }
    let earlier = origins.keys.first { $0.node == origin.node && $0.reactor == origin.reactor }
    if let earlier { removeAll(of: earlier) }
  }

  // MARK: - Turns

  /// Whether a waiter may take from a key that has `count` elements, at least one: it is the first,
  /// or there are enough for it and all before it.
  func permits(_ waiter: Waiter, at key: [UInt8], count: Int) -> Bool {
    var left = count
    for other in lines[HashedKey(key)]?.queues[waiter.resource] ?? [] {
      guard other.precedes(waiter) else { break }
      left -= other.demand
      if left < waiter.demand { return false }
    }
    return true
  }

  /// The waiters of a queue that `permits` allows to take from `count` elements.
  static func permitted(in queue: [Waiter], count: Int) -> ArraySlice<Waiter> {
    var left = count
    let satisfied = queue.prefix {
      left -= $0.demand
      return left >= 0
    }
    return count > 0 && satisfied.isEmpty ? queue.prefix(1) : satisfied
  }

  /// Gives the elements of some keys to the longest waiters, each of which takes from one key. So
  /// waiters on the same keys are served in parallel.
  ///
  /// - Parameter offers: for each key, the number of elements and the most waiters to serve.
  /// - Returns: the waiters that have a grant for one of those keys.
  func grant(_ resource: Waiter.Resource, _ offers: [(key: [UInt8], count: Int, turnsMax: Int)])
    -> [Waiter]
  {
    var open = offers.map {
      (
        key: $0.key, left: $0.count, turnsLeft: $0.turnsMax, isFirst: true,
        queue: (lines[HashedKey($0.key)]?.queues[resource] ?? [])[...]
      )
    }
    var granted: [Waiter] = []
    while let waiter = open.compactMap(\.queue.first).min(by: { $0.precedes($1) }) {
      let own = open.indices.filter { open[$0].queue.first === waiter }
      for index in own { open[index].queue.removeFirst() }
      let offered = Set(waiter.grantedKey == nil ? own.map { HashedKey(open[$0].key) } : [])
      let key =
        waiter.grantedKey.map { waiter.keys[$0] }
        ?? firstFilled(of: waiter.keys.filter { offered.contains(HashedKey($0)) })
      guard let index = own.first(where: { open[$0].key == key }) else { continue }
      // Otherwise its elements are set aside until those before it have taken theirs.
      if open[index].turnsLeft > 0, open[index].isFirst || open[index].left >= waiter.demand {
        waiter.grantedKey = waiter.keys.firstIndex(of: open[index].key)
      }
      if waiter.grantedKey != nil { granted.append(waiter) }
      open[index].left -= waiter.demand
      open[index].turnsLeft -= 1
      open[index].isFirst = false
      if open[index].left <= 0 { open.remove(at: index) }
    }
    return granted
  }

  /// Forgets the grants of an earlier term as leader.
  func revokeGrants() {
    for waiter in origins.values.lazy.flatMap(\.waiters.values) { waiter.grantedKey = nil }
  }

  // MARK: - The order of keys

  mutating func beginCommand() {
    if !isEmpty { commandCount += 1 }
  }

  /// Notes that the current command has added elements to a key.
  mutating func noteFilled(_ key: RawSpan) {
    guard watch.mayContain(key), let index = lines.index(forKey: HashedKey(key.array)) else {
      return
    }
    if lines.values[index].filledBy == nil { lines.values[index].filledBy = commandCount }
  }

  mutating func noteEmpty(_ key: [UInt8]) { lines[HashedKey(key)]?.filledBy = nil }

  /// The key that was filled first; of those that one command filled, the first in `keys`.
  func firstFilled(of keys: [[UInt8]]) -> [UInt8]? {
    keys.min { lines[HashedKey($0)]?.filledBy ?? .max < lines[HashedKey($1)]?.filledBy ?? .max }
  }

  // MARK: - Snapshots

  /// Appends the queues, after the record's tag.
  ///
  /// ```
  /// | u64 last ticket | u64 commands |
  /// | u32 count | count x | origin | u64 epoch | u32 count | count x waiter |
  /// | u32 count | count x | u32 bytes | key | u64 filled by |
  /// ```
  func encode(into part: inout Reply) {
    part.append(littleEndian: lastTicket)
    part.append(littleEndian: commandCount)
    part.append(littleEndian: UInt32(origins.count))
    for (origin, registration) in origins.sorted(by: { $0.value.epoch < $1.value.epoch }) {
      origin.encode(into: &part)
      part.append(littleEndian: registration.epoch)
      part.append(littleEndian: UInt32(registration.waiters.count))
      for waiter in registration.waiters.values.sorted(by: { $0.precedes($1) }) {
        waiter.encode(into: &part)
      }
    }
    let filled = lines.compactMapValues(\.filledBy)
    part.append(littleEndian: UInt32(filled.count))
    for (key, command) in filled.sorted(by: { $0.key.bytes.lexicographicallyPrecedes($1.key.bytes) }
    ) {
      part.append(sized: key.bytes)
      part.append(littleEndian: command)
    }
  }

  init() {}

  /// Reads what `encode` wrote.
  init(_ reader: inout ByteReader) throws(RecordError) {
    lastTicket = try reader.integer()
    commandCount = try reader.integer()
    for _ in 0..<(try reader.integer() as UInt32) {
      let origin = try WaitOrigin(&reader)
      guard
        !origins.keys.contains(where: { $0.node == origin.node && $0.reactor == origin.reactor })
      else { throw reader.damage(.invalidWaiter) }
      origins[origin] = Registration(epoch: try reader.integer())
      for _ in 0..<(try reader.integer() as UInt32) {
        let new = try Waiter(&reader, of: origin)
        guard waiter(new.id, of: origin) == nil else { throw reader.damage(.invalidWaiter) }
        insert(new)
      }
    }
    for _ in 0..<(try reader.integer() as UInt32) {
      let key = try reader.sizedBytes()
      let command: UInt64 = try reader.integer()
      lines[HashedKey(key)]?.filledBy = command
    }
  }
}
