import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// A log, and clients that send their next command some time after they have the answer to the last one.
private struct ClosedLoop {
  var clients = 50
  /// All in microseconds.
  var writeTakes = 200
  var clientsTake = 100
  var answersTake = 0
  /// From one client that was answered to the next.
  var spread = 0
  var during = 1...2_000_000

  /// Clients that fall into two groups whenever they are not waited for.
  static let worthWaitingFor = ClosedLoop(writeTakes: 1000, spread: 1)

  /// Commands answered in a second. The log writes what is there as soon as it is idle, unless it waits.
  func run(_ batching: inout AdaptiveBatching, isObeyed: Bool = true) -> Int {
    var arrivals = Array(repeating: 0, count: 4 * (writeTakes + clientsTake + answersTake))
    for client in 0..<clients {
      arrivals[(during.lowerBound + client * writeTakes / clients) % arrivals.count] += 1
    }
    var (there, written, answered) = (0, 0, 0)
    var endsAt: Int?
    var idleSince = 0
    for now in during {
      let slot = now % arrivals.count
      for _ in 0..<arrivals[slot] { batching.noteCommand() }
      there += arrivals[slot]
      arrivals[slot] = 0
      if endsAt == now {
        endsAt = nil
        idleSince = now
        for client in 0..<written {
          arrivals[(now + answersTake + clientsTake + client * spread) % arrivals.count] += 1
        }
        if now > 1_000_000 { answered += written }
      }
      let nanoseconds = UInt64(now) * 1000
      if endsAt != nil || there == 0
        || isObeyed
          && batching.deadline(at: nanoseconds, idleSince: UInt64(idleSince) * 1000) != nil
      {
        continue
      }
      batching.noteDispatch(at: nanoseconds)
      written = there
      there = 0
      endsAt = now + writeTakes
    }
    return answered
  }

  /// How much more is answered than by a log that never waits.
  var gain: Double {
    var (free, obeyed) = (AdaptiveBatching(), AdaptiveBatching())
    return Double(run(&obeyed)) / Double(run(&free, isObeyed: false))
  }
}

@Suite("Adaptive batching")
struct AdaptiveBatchingTests {
  @Test("a log waits for clients that are back before it could write twice")
  func quickClients() {
    // Half of them at a time: 125,000 a second. All: 50 in 300 microseconds.
    #expect(ClosedLoop(writeTakes: 200, clientsTake: 100).gain > 1.2)
    #expect(ClosedLoop(writeTakes: 1500, clientsTake: 200).gain > 1.5)
  }

  @Test("a log that waiting would only hold up does not wait", arguments: [300, 600, 1500])
  func slowClients(clientsTake: Int) {
    #expect(ClosedLoop(writeTakes: 200, clientsTake: clientsTake).gain > 0.97)
  }

  @Test("a reactor stays awake for a wave of clients that is worth waiting for, until it is gone")
  func alertness() {
    func shouldPoll(_ loop: ClosedLoop, after pause: UInt64 = 0) -> Bool {
      var batching = AdaptiveBatching()
      _ = loop.run(&batching)
      return batching.shouldPoll(at: 2_000_000_000 + pause)
    }
    #expect(shouldPoll(.worthWaitingFor))
    #expect(!shouldPoll(.worthWaitingFor, after: 10_000_000))
    #expect(!shouldPoll(ClosedLoop(clients: 4, writeTakes: 1000, spread: 1)))
    #expect(!shouldPoll(ClosedLoop(clientsTake: 600)))
  }

  @Test("a wave of clients that does not come back is given up, also on a busy log")
  func busyForOthers() {
    var batching = AdaptiveBatching()
    _ = ClosedLoop.worthWaitingFor.run(&batching)
    let start: UInt64 = 2_000_000_000
    for _ in 0..<50 { batching.noteCommand() }
    batching.noteDispatch(at: start)
    batching.noteCommand()
    let writesEnded = stride(from: start, to: start + 1_000_000_000, by: 500_000)
    let waited = writesEnded.prefix { batching.deadline(at: $0, idleSince: $0) != nil }
    #expect(waited.count == 3)
  }

  @Test("after a pause the better way is not looked for again, unless the load is another one")
  func pause() {
    var batching = AdaptiveBatching()
    _ = ClosedLoop.worthWaitingFor.run(&batching)
    /// Whether each of the four trials after the first one delays.
    func ways(ofClients clients: Int) -> [Bool] {
      (0..<4).map { turn in
        var (later, loop) = (batching, ClosedLoop.worthWaitingFor)
        (loop.clients, loop.during) = (clients, 3_000_000...3_032_000 + 20_500 * turn)
        _ = loop.run(&later)
        return later.isDelaying
      }
    }
    #expect(ways(ofClients: 50) == [true, true, true, true])
    #expect(ways(ofClients: 500) == [true, false, true, false])
  }

  @Test(
    "trials hold up independent clients only briefly, also after a stall", arguments: [100, 500])
  func openLoop(interval: Int) {
    var batching = AdaptiveBatching()
    var (waiting, waits) = ([Int](), [Int]())
    var (idleAt, writes) = (0, 0)
    // In microseconds. A write takes 200, and one in a thousand 2,000.
    for now in 1...3_000_000 {
      if now.isMultiple(of: interval) {
        batching.noteCommand()
        waiting.append(now)
      }
      guard now >= idleAt, !waiting.isEmpty,
        batching.deadline(at: UInt64(now) * 1000, idleSince: UInt64(idleAt) * 1000) == nil
      else { continue }
      batching.noteDispatch(at: UInt64(now) * 1000)
      writes += 1
      waits += waiting.map { now - max($0, idleAt) }
      waiting = []
      idleAt = now + (writes.isMultiple(of: 1000) ? 2000 : 200)
    }
    #expect(waits.sorted()[waits.count * 99 / 100] <= 200)
  }

  @Test("who is alone never waits")
  func aloneOnIdleLog() {
    var batching = AdaptiveBatching()
    for command in 1...100_000 {
      let now = UInt64(command) * 200_000
      batching.noteCommand()
      #expect(batching.deadline(at: now, idleSince: now - 1000) == nil)
      batching.noteDispatch(at: now)
    }
  }
}
