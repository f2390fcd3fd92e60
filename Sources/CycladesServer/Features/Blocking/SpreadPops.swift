import CycladesReplication
import CycladesStore
import CycladesTransport

/// The blocked commands of a reactor's clients that take from keys of several shards.
///
/// When a key changes, one read finds how many elements it has, and so many waiters pop from that key
/// alone. So the cost is per key and per element, however many clients wait. They are served in order
/// only within this reactor.
final class SpreadPops {
  /// Makes an attempt at a pop, on one of its keys.
  var attempt: ((BlockedPop, _ key: [UInt8]) -> Void)?
  /// Begins or ends the reports of changes to a key.
  var watch: ((_ key: [UInt8], _ group: UInt32, _ isWatched: Bool) -> Void)?

  /// The waiters for one type, or one consumer group, at one key.
  private final class Line {
    let key: [UInt8]
    let kind: Command.Group
    let consumerGroup: [UInt8]?
    var waiters = WaitQueue()
    /// The elements that no attempt is in flight for.
    var supply = 0
    var attemptCount = 0
    /// The last waiter that had arrived when the latest finished read began.
    var readAfter: UInt64 = 0
    var (isReading, isChanged) = (false, false)

    init(_ key: [UInt8], for pop: BlockedPop) {
      (self.key, kind, consumerGroup) = (key, pop.command.group, pop.consumerGroup)
    }

    func suits(_ pop: BlockedPop) -> Bool {
      kind == pop.command.group && consumerGroup == pop.consumerGroup
    }
  }

  private let cluster: ClusterView
  private var keys: [[UInt8]: (group: UInt32, lines: [Line])] = [:]
  /// By number: a pop's lines in the order of its keys, and that of its attempt in flight.
  private var places: [UInt64: (lines: [Line], attempted: Line?)] = [:]
  private var (changed, supplied) = ([Line](), [Line]())
  private var lastNumber: UInt64 = 0
  private var isPollScheduled = false

  /// How often a key is read when this node has no replica of its shard to watch.
  private static let pollInterval = Duration.milliseconds(50)
  /// A first attempt creates the consumer of an XREADGROUP. Behind so many others, that can wait.
  private static let crowd = 8
  private static let lengths = Command.all.filter { $0.name == "llen" || $0.name == "zcard" }

  init(_ cluster: ClusterView) { self.cluster = cluster }

  var count: Int { places.count }

  func release() {
    (attempt, watch, keys, places, changed, supplied) = (nil, nil, [:], [:], [], [])
  }

  /// Whether earlier clients wait for all keys of a pop.
  func hasWaiters(before pop: BlockedPop) -> Bool {
    let least = pop.command.group != .stream ? 1 : pop.consumerGroup == nil ? .max : Self.crowd
    return pop.keys.allSatisfy {
      keys[$0]?.lines.first { $0.suits(pop) }?.waiters.count ?? 0 >= least
    }
  }

  func add(_ pop: BlockedPop) {
    lastNumber += 1
    pop.number = lastNumber
    var (lines, seen) = ([Line](), Set<ObjectIdentifier>())
    for (key, group) in zip(pop.keys, pop.groups) {
      let line = keys[key]?.lines.first { $0.suits(pop) } ?? addLine(key, group, for: pop)
      guard seen.insert(ObjectIdentifier(line)).inserted else { continue }
      line.waiters.append(pop)
      lines.append(line)
    }
    places[pop.number] = (lines, nil)
    schedulePoll()
  }

  private func addLine(_ key: [UInt8], _ group: UInt32, for pop: BlockedPop) -> Line {
    if keys[key] == nil { watch?(key, group, true) }
    let line = Line(key, for: pop)
    keys[key, default: (group, [])].lines.append(line)
    // Later waiters make no first attempt, so they rely on this read.
    noteChange(line)
    return line
  }

  func remove(_ pop: BlockedPop) {
    endAttempt(of: pop, foundNothing: false)
    for line in places.removeValue(forKey: pop.number)?.lines ?? [] {
      line.waiters.remove(pop)
      guard line.waiters.count == 0 else { continue }
      keys[line.key]?.lines.removeAll { $0 === line }
      if let (group, lines) = keys[line.key], lines.isEmpty {
        keys[line.key] = nil
        watch?(line.key, group, false)
      }
    }
  }

  func endAttempt(of pop: BlockedPop, foundNothing: Bool) {
    guard let line = places[pop.number]?.attempted.take() else { return }
    line.attemptCount -= 1
    // A replica that lags would offer the same entries of a stream again.
    if line.kind != .stream || !foundNothing { noteChange(line) }
  }

  func keyChanged(_ key: [UInt8]) { keys[key]?.lines.forEach(noteChange) }

  private func noteChange(_ line: Line) {
    if !line.isChanged { changed.append(line) }
    line.isChanged = true
  }

  /// Follows keys that have moved to other shards.
  func placementChanged() {
    for (key, (group, _)) in keys {
      let owner = UInt32(cluster.table.shard(of: key.rawSpan))
      guard owner != group else { continue }
      watch?(key, group, false)
      watch?(key, owner, true)
      keys[key]?.group = owner
      keyChanged(key)
    }
  }

  private func schedulePoll() {
    guard !isPollScheduled, !keys.isEmpty else { return }
    isPollScheduled = true
    cluster.reactor.schedule(after: Self.pollInterval) { [weak self] in
      guard let self else { return }
      isPollScheduled = false
      if !cluster.table.shards.allSatisfy({ self.cluster.host.isHeld(UInt32($0)) }) {
        for (group, lines) in keys.values where !cluster.host.isHeld(group) {
          lines.forEach(noteChange)
        }
      }
      schedulePoll()
    }
  }

  // MARK: - Serving

  /// Reads the keys that have changed, and gives the known elements to the longest waiters.
  func serve() {
    if changed.isEmpty, supplied.isEmpty { return }
    for line in exchange(&changed, with: []) {
      line.isChanged = false
      if line.isReading { noteChange(line) } else if line.waiters.count > 0 { measure(line) }
    }
    supplied.removeAll { $0.supply <= 0 || $0.waiters.count == 0 }
    var most = supplied.reduce(0) { $0 + $1.supply }
    let idle = supplied.flatMap { $0.waiters.idle(atMost: most) }.sorted { $0.number < $1.number }
    for pop in idle where most > 0 && !pop.isInFlight {
      guard let lines = places[pop.number]?.lines,
        let index = lines.firstIndex(where: { $0.supply > 0 })
      else { continue }
      // An earlier key may have been filled before the client came, and this node not know yet.
      let unread = lines[..<index].filter { $0.readAfter < pop.number && $0.kind != .stream }
      guard unread.isEmpty else {
        for line in unread where !line.isReading { read(line) }
        most -= 1
        continue
      }
      lines[index].supply -= 1
      lines[index].attemptCount += 1
      most -= 1
      places[pop.number]?.attempted = lines[index]
      attempt?(pop, lines[index].key)
    }
  }

  private func measure(_ line: Line) {
    let replica = keys[line.key].flatMap { cluster.host.shard($0.group) }
    // All readers of a stream that is gone get an error.
    let local = replica.map {
      $0.supply(for: line.kind, consumers: line.consumerGroup ?? [], at: line.key)
        ?? line.waiters.count
    }
    if line.kind == .stream {
      return offer(local.map { $0 == 0 ? 0 : max($0 - line.attemptCount, 1) } ?? 1, at: line)
    }
    // The replica reports any later change.
    if local != 0 || line.supply > 0 { read(line) }
  }

  private func read(_ line: Line) {
    guard let group = keys[line.key]?.group,
      let length = Self.lengths.first(where: { $0.group == line.kind })
    else { return }
    line.isReading = true
    cluster.read(PackedCommand.pack(length, [line.key], .v2), from: group) {
      [weak self, lastNumber] outcome, reply in
      guard let self else { return }
      (line.isReading, line.readAfter) = (false, lastNumber)
      offer(Int(RESPReader.integer(reply.rawSpan) ?? 0) - line.attemptCount, at: line)
      guard outcome != .done || reply.rawSpan.isRetry else { return }
      cluster.reactor.schedule(after: Self.pollInterval) { [weak self] in self?.noteChange(line) }
    }
  }

  private func offer(_ count: Int, at line: Line) {
    line.supply = max(0, count)
    if count > 0, !supplied.contains(where: { $0 === line }) { supplied.append(line) }
  }
}
