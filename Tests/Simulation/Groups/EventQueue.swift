import CycladesPaxos
internal import HeapModule

/// An event of the simulation, scheduled at an instant of virtual time.
enum SimulationEvent {
  case tick(node: Int, generation: Int)
  case deliver(Message, from: Int, incarnation: UInt64, to: Int, connection: Int)
  case nodeHeartbeat(from: Int, to: Int)
  case watchdog(node: Int, until: UInt64)
  case stallReport(from: Int, to: Int)
  case connected(node: Int, peer: Int)
  case ended(node: Int, peer: Int)
  case synced(node: Int, generation: Int, sync: Int)
  case request(attempt: Attempt, to: Int)
  case reply(attempt: Attempt, Answer)
  case wake(client: Int)
  case timeout(attempt: Attempt)
  case restart(node: Int)
  case resume(node: Int)
  case load
  case nemesis
  case operate
  case transfer(Transfer, from: Int, to: Int)
  case snapshotWritten(node: Int, generation: Int, Snapshot)
  case compact(node: Int, generation: Int)
  case snapshotStored(node: Int, generation: Int, Snapshot)
  case install(node: Int, generation: Int, Snapshot)
}

/// The pending events in order of virtual time. Events with the same time keep their order of
/// insertion.
///
/// The heap holds small keys; the events themselves do not move.
struct EventQueue {
  private struct Key: Comparable {
    var time: UInt64
    /// Unique, so that the order of keys is total and does not depend on the heap.
    var sequence: UInt64
    var place: Int

    static func < (a: Key, b: Key) -> Bool {
      (a.time, a.sequence) < (b.time, b.sequence)
    }
  }

  private var heap = Heap<Key>()
  private var places: [SimulationEvent?] = []
  private var free: [Int] = []
  private var sequence: UInt64 = 0

  var nextTime: UInt64? { heap.min?.time }

  mutating func insert(_ event: SimulationEvent, at time: UInt64) {
    let place: Int
    if let reused = free.popLast() {
      place = reused
      places[place] = event
    } else {
      place = places.count
      places.append(event)
    }
    sequence += 1
    heap.insert(Key(time: time, sequence: sequence, place: place))
  }

  mutating func removeFirst() -> (time: UInt64, event: SimulationEvent)? {
    guard let first = heap.popMin() else { return nil }
    free.append(first.place)
    let event = places[first.place]!
    places[first.place] = nil
    return (first.time, event)
  }
}
