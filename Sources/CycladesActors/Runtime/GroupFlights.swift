import CycladesTransport

/// Lets the shards of a group propose their small batches together, and then not again until those have committed.
///
/// A shard that proposed on its own would make its later calls wait for an entry after the next.
struct GroupFlights {
  /// One wave of a group's batches.
  struct Ticket {
    fileprivate let group: Int
    fileprivate let number: UInt64
  }

  private struct Flight {
    var number: UInt64 = 0
    var batchCount = 0
    /// The flush that it began in, which alone adds to it.
    var flush: UInt64 = 0
    var began: Instant?
    var waiting: [UInt32] = []
  }

  private var flights: [Flight]
  private var flush: UInt64 = 0
  /// Whether a timer will call `expire`.
  var isWatched = false

  /// On a slow network, several entries are to be in flight.
  static let waitMax = Duration.milliseconds(4)

  init(shardCount: Int) { flights = Array(repeating: Flight(), count: shardCount) }

  mutating func endFlush() { flush += 1 }

  /// `nil` if the shard must wait, until `land` or `expire` passes it on.
  mutating func board(_ shard: UInt32, in group: UInt32, at now: Instant) -> Ticket? {
    let index = Int(group)
    if flights[index].batchCount == 0 {
      flights[index].flush = flush
      flights[index].began = now
    } else if flights[index].flush != flush {
      if !flights[index].waiting.contains(shard) { flights[index].waiting.append(shard) }
      return nil
    }
    flights[index].batchCount += 1
    return Ticket(group: index, number: flights[index].number)
  }

  /// Returns the shards that have waited, if this was the last batch.
  mutating func land(_ ticket: Ticket) -> [UInt32] {
    guard flights[ticket.group].number == ticket.number else { return [] }
    flights[ticket.group].batchCount -= 1
    return flights[ticket.group].batchCount == 0 ? end(ticket.group) : []
  }

  var hasWaiting: Bool { flights.contains { !$0.waiting.isEmpty } }

  /// Returns the shards that wait for a flight which has taken too long.
  mutating func expire(at now: Instant) -> [UInt32] {
    var shards: [UInt32] = []
    for index in flights.indices
    where !flights[index].waiting.isEmpty && now - flights[index].began! >= Self.waitMax {
      shards += end(index)
    }
    return shards
  }

  private mutating func end(_ group: Int) -> [UInt32] {
    flights[group].number += 1
    flights[group].batchCount = 0
    let next = flights[group].waiting.isEmpty ? [] : flights[group].waiting
    if !next.isEmpty {
      flights[group].waiting = []
      flights[group].waiting.reserveCapacity(next.count)
    }
    return next
  }
}

extension ActorRuntime {
  /// `nil` if the shard must wait; it is then woken.
  func boardFlight(_ shard: UInt32) -> GroupFlights.Ticket? {
    let ticket = flights.board(shard, in: layout.group(of: shard), at: reactor.now)
    if ticket == nil { watchFlights() }
    return ticket
  }

  private func watchFlights() {
    if exchange(&flights.isWatched, with: true) { return }
    reactor.schedule(after: GroupFlights.waitMax) { [self] in
      flights.isWatched = false
      guard workers != nil else { return }
      for shard in flights.expire(at: reactor.now) { wake(shard) }
      if flights.hasWaiting { watchFlights() }
    }
  }
}
