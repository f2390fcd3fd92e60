import CycladesReplication
import CycladesStore
import CycladesTransport

extension Client {
  /// Starts a pop that waits when there is nothing to pop; false when it must wait to be started.
  func pop(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    // What may wait for ever holds no reply back, nor messages.
    if !replies.isEmpty {
      pauseReading(.replies)
      return false
    }
    if hasInputEnded {
      // See `inputEnded`: it may be gone.
      end()
      return true
    }
    let group: UInt32
    if port == .cluster {
      guard let found = clusterGroup(command, arguments) else { return true }
      group = found
    } else if case .shard(let shard) = node.table.route(command, arguments, session.version) {
      group = UInt32(shard)
    } else {
      reject { Refusals.crossShard(&$0) }
      return true
    }
    guard order.passage(for: group, .write) != .hold else {
      pauseReading(.order(group: group, .write))
      return false
    }
    let packed = PackedCommand.pack(command, arguments, session.version)
    let duty = duty(of: group, isWrite: true, byteCount: packed.count)
    var keys: [[UInt8]] = []
    for position in command.keyPositions(of: arguments) {
      keys.append([UInt8](copying: arguments[position]))
    }
    // BLMOVE waits for its source alone.
    if command.name == "blmove" || command.name == "brpoplpush" { keys = Array(keys.prefix(1)) }
    let pop = BlockedPop(
      connection: connection, sequence: replies.expect(duty), duty: duty, command: command,
      keys: keys, packed: packed, isFromLeft: command.isFromLeft(arguments),
      version: session.version)
    if command.group == .stream { pop.question = StreamEnds(arguments, keys) }
    let timeout = command.timeout(arguments)
    let mustQueue =
      timeout != nil && !keys.isEmpty && command.group != .stream
      && keys.allSatisfy { node.blocked.hasWaiters(group, $0, like: command) }
      // The shard has to say so of a value of another kind, which who has waited does not mind.
      && !keys.contains {
        node.host.shard(group)?.holdsOther(than: command.group, under: $0) ?? false
      }
    pop.hasWaited = mustQueue
    // Watched before the first try: what is pushed between its outcome and now is not missed.
    node.enqueue(pop)
    wait(for: .pop(pop))
    if let timeout, timeout > 0 {
      pop.timer = node.reactor.schedule(after: .nanoseconds(Int64(timeout * 1e9))) { [weak self] in
        self?.unblock(pop, .timeout)
      }
    }
    // Whoever came first pops first: behind others there is nothing to pop yet.
    if !mustQueue { node.attempt(pop) }
    return true
  }

  /// Takes in the outcome of a try.
  func tried(_ pop: BlockedPop, _ outcome: Outcome, _ reply: RawSpan) {
    pop.isTrying = false
    if outcome == .notDone(.noLeader) || outcome == .notDone(.overloaded) {
      // Nothing was popped, and the wait need not end for want of a leader.
      if let ending = pop.ending { return conclude(pop, ending) }
      _ = node.reactor.schedule(after: .milliseconds(100)) { [weak node] in
        node?.retry(pop)
      }
      return
    }
    if outcome == .done, let question = pop.question, !RESPReader.isError(reply) {
      pop.begin(with: question.answered(reply, pop.command, pop.version))
      if let ending = pop.ending { return conclude(pop, ending) }
      return node.attempt(pop)
    }
    if outcome == .done, RESPReader.isNull(reply) {
      pop.hasWaited = true
      if let ending = pop.ending { return conclude(pop, ending) }
      if pop.isStale { node.attempt(pop) }
      return
    }
    awaited = nil
    if outcome == .unknown {
      // It keeps its place until it is known whether it took something, which then goes back.
      pop.isTrying = true
      node.blocked.leave(pop)
    } else if node.reactor.isOpen(connection) {
      node.dequeue(pop)
    } else {
      // Closed from here, or by the client's end, it takes no reply any more.
      return node.putBack(pop, outcome, reply)
    }
    if outcome == .done {
      fulfil(pop.sequence, reply)
    } else {
      node.statistics.note(outcome)
      let refusal = node.compose { Refusals.append(outcome, to: &$0) }
      fulfil(pop.sequence, refusal.rawSpan)
    }
    // There may be more than this one took.
    node.tryThose(behind: pop)
  }

  /// Ends a wait without an element, unless the try under way finds one.
  func unblock(_ pop: BlockedPop, _ ending: BlockedPop.Ending) {
    guard case .pop(let current) = awaited, current === pop else { return }
    if pop.isTrying {
      pop.ending = ending
    } else {
      conclude(pop, ending)
      resumeIfPossible()
      closeIfDone()
    }
  }

  private func conclude(_ pop: BlockedPop, _ ending: BlockedPop.Ending) {
    node.dequeue(pop)
    awaited = nil
    let answer = node.compose { reply in
      switch ending {
      case .timeout: reply.appendNullArray(pop.version)
      case .error:
        reply.appendError("UNBLOCKED client unblocked via CLIENT UNBLOCK")
      }
    }
    fulfil(pop.sequence, answer.rawSpan)
    // It may have stood before others while elements came.
    if pop.isStale { node.tryThose(behind: pop) }
  }

  /// The connection is gone: what waits is taken off, what is under way will be put back.
  func stopWaiting() {
    guard case .pop(let pop) = awaited else { return }
    awaited = nil
    if pop.isTrying {
      node.blocked.leave(pop)
    } else {
      node.dequeue(pop)
      node.tryThose(behind: pop)
    }
  }
}

extension StoreNode {
  /// Tries a pop again after a refusal, if it still waits.
  func retry(_ pop: BlockedPop) {
    guard let client = clients[pop.connection], case .pop(let current) = client.awaited,
      current === pop
    else { return }
    attempt(pop)
  }
}

/// What XREAD has to ask before it waits for what is new: behind which entries that is. Later it would be
/// behind others.
struct StreamEnds {
  let packed: [UInt8]
  private let words: [[UInt8]]
  private let places: [Int]

  /// `nil` for a request without a `$`.
  init?(_ arguments: borrowing Arguments, _ keys: [[UInt8]]) {
    var words: [[UInt8]] = []
    for index in 1..<arguments.count { words.append([UInt8](copying: arguments[index])) }
    let names = words.count - keys.count
    let places = words.indices.filter { $0 >= names && words[$0] == [UInt8(ascii: "$")] }
    guard !keys.isEmpty, !places.isEmpty, arguments.equals(0, "XREAD") else { return nil }
    packed = PackedCommand.ends(of: places.map { keys[$0 - names] })
    (self.words, self.places) = (words, places)
  }

  /// The request with the names that a shard answered.
  func answered(_ reply: RawSpan, _ command: Command, _ version: RESPVersion) -> [UInt8] {
    var words = words
    for (place, name) in zip(places, RESPReader.strings(reply)) { words[place] = name }
    return PackedCommand.pack(command, words, version)
  }
}

extension Command {
  /// Whether a blocking command is to wait: a reader of streams says so.
  func mayWait(_ arguments: borrowing Arguments) -> Bool {
    group != .stream || blockPosition(arguments) != nil
  }

  /// Thirty years, in seconds.
  private static let timeoutMax = 1e9

  /// How long a blocking command waits, in seconds, 0 for ever; `nil` when the argument is none, which
  /// a shard then says.
  fileprivate func timeout(_ arguments: borrowing Arguments) -> Double? {
    if group == .stream {
      guard let position = blockPosition(arguments), let time = arguments.integer(position + 1),
        time >= 0
      else { return nil }
      return min(Double(time) / 1000, Self.timeoutMax)
    }
    let isFirst = name == "blmpop" || name == "bzmpop"
    let text = arguments.string(isFirst ? 1 : arguments.count - 1)
    guard let seconds = Double(text), seconds >= 0, seconds < Self.timeoutMax else { return nil }
    return seconds
  }

  /// From which side of a list the command pops.
  fileprivate func isFromLeft(_ arguments: borrowing Arguments) -> Bool {
    switch name {
    case "brpop": return false
    case "blmpop":
      for index in 2..<arguments.count where arguments.equals(index, "RIGHT") { return false }
      return true
    default: return true
    }
  }
}

extension RESPReader {
  /// Whether a reply is an error.
  static func isError(_ reply: RawSpan) -> Bool {
    reply.byteCount > 0 && reply.byte(at: 0) == UInt8(ascii: "-")
  }

  /// Whether a reply is a null of either protocol version.
  static func isNull(_ reply: RawSpan) -> Bool {
    guard reply.byteCount >= 2 else { return false }
    let (mark, next) = (reply.byte(at: 0), reply.byte(at: 1))
    return mark == UInt8(ascii: "_")
      || ((mark == UInt8(ascii: "$") || mark == UInt8(ascii: "*")) && next == UInt8(ascii: "-"))
  }
}
