import CycladesTransport
import DequeModule

/// Generates the commands of a load run and handles their replies.
///
/// Commands go out on *lanes*, one connection each. On a lane, commands are sent in order and up to
/// a fixed number of them wait for their reply at a time.
package protocol LoadWorkload {
  /// What identifies a command when its outcome is known.
  associatedtype Operation

  /// Appends the next command of a lane; `nil` when the lane has nothing to do now. A run ends when
  /// no lane has, and nothing waits for a reply.
  mutating func next(lane: Int, into output: inout [UInt8]) -> Operation?

  /// Handles a reply. Returns whether the lane continues at once or pauses.
  mutating func complete(
    _ operation: Operation, lane: Int, _ reply: borrowing LoadReply, sent: UInt64, now: UInt64
  ) -> LoadPace

  /// Handles a command whose connection was lost: it may or may not have been executed.
  mutating func lost(_ operation: Operation, lane: Int)
}

package enum LoadPace: Equatable {
  case proceed
  case pause(milliseconds: Int)

  /// After an error.
  package static let backOff = pause(milliseconds: 5)
}

/// The shape of a load run.
package struct LoadShape: Sendable {
  /// The servers, all equal; lane *i* starts at server *i* modulo their number.
  var ports: [UInt16]
  /// The number of connections.
  package var lanes: Int
  /// The pipeline depth of each connection.
  var depth: Int
  /// How long a command may wait for its reply before the connection is closed.
  package var timeout: Duration

  package init(ports: [UInt16], lanes: Int = 8, depth: Int = 32, timeout: Duration = .seconds(10)) {
    self.ports = ports
    self.lanes = lanes
    self.depth = depth
    self.timeout = timeout
  }
}

/// A closed-loop load generator for Redis-protocol servers: one thread, nonblocking sockets, poll.
///
/// A lane that loses its connection reports every waiting command as lost, and goes on with the
/// next server, as a client with several addresses would.
struct LoadGenerator<Workload: LoadWorkload> {
  var workload: Workload
  private let shape: LoadShape
  private var lanes: [Lane]
  private var poll = LoadPoll()
  private var scratch = [UInt8](repeating: 0, count: 64 * 1024)

  private struct Pending {
    var operation: Workload.Operation
    var sent: UInt64
  }

  private struct Lane {
    var server: Int
    var socket: LoadSocket?
    var position: Int?
    var output: [UInt8] = []
    var sentCount = 0
    var input: [UInt8] = []
    /// Commands awaiting a reply, oldest first.
    var pending: Deque<Pending> = []
    var resumeAt: UInt64 = 0
    var isDone = false

    var waitingCount: Int { pending.count }
  }

  init(_ workload: Workload, _ shape: LoadShape) {
    self.workload = workload
    self.shape = shape
    lanes = (0..<shape.lanes).map { Lane(server: $0 % shape.ports.count) }
  }

  /// Runs until every lane is done and nothing waits for a reply.
  mutating func run() throws(CommandFailure) {
    while true {
      let now = monotonicNanoseconds()
      poll.removeAll()
      var isActive = false
      for index in lanes.indices {
        fill(index, now)
        lanes[index].position = nil
        let lane = lanes[index]
        isActive = isActive || !lane.isDone || lane.waitingCount > 0
        if let socket = lane.socket {
          lanes[index].position = poll.add(
            socket, forSending: lane.sentCount < lane.output.count)
        }
      }
      if !isActive { return }
      let soonest = lanes.lazy.map(\.resumeAt).filter { $0 > now }.min() ?? .max
      poll.wait(milliseconds: Int32(min(5, (soonest - now) / 1_000_000 + 1)))
      for index in lanes.indices {
        if let position = lanes[index].position, poll.isReady(position) { try receive(index) }
        giveUpIfStuck(index)
      }
    }
  }

  /// Connects a lane if necessary, and fills its pipeline.
  private mutating func fill(_ index: Int, _ now: UInt64) {
    guard now >= lanes[index].resumeAt else { return }
    lanes[index].isDone = false
    while lanes[index].waitingCount < shape.depth {
      guard let operation = workload.next(lane: index, into: &lanes[index].output) else {
        lanes[index].isDone = true
        break
      }
      lanes[index].pending.append(Pending(operation: operation, sent: now))
    }
    if lanes[index].waitingCount == 0 { return }
    if lanes[index].socket == nil {
      lanes[index].socket = LoadSocket(port: shape.ports[lanes[index].server])
      if lanes[index].socket == nil { return disconnect(index) }
    }
    send(index)
  }

  private mutating func send(_ index: Int) {
    while let socket = lanes[index].socket, lanes[index].sentCount < lanes[index].output.count {
      switch socket.send(lanes[index].output, from: lanes[index].sentCount) {
      case .moved(let count): lanes[index].sentCount += count
      case .wouldBlock: return
      case .ended: return disconnect(index)
      }
    }
    lanes[index].output.removeAll(keepingCapacity: true)
    lanes[index].sentCount = 0
  }

  private mutating func receive(_ index: Int) throws(CommandFailure) {
    guard let socket = lanes[index].socket else { return }
    switch socket.receive(into: &scratch) {
    case .moved(let count): lanes[index].input += scratch[..<count]
    case .wouldBlock: return
    case .ended: return disconnect(index)
    }
    let now = monotonicNanoseconds()
    var input: [UInt8] = []
    swap(&input, &lanes[index].input)
    var offset = 0
    while let frame = try LoadReplyFrame.parse(input, from: offset) {
      guard lanes[index].waitingCount > 0 else {
        throw CommandFailure("the server sent a reply without a request")
      }
      let pending = lanes[index].pending.removeFirst()
      let payload = input.span.extracting(frame.payload)
      let pace = workload.complete(
        pending.operation, lane: index, LoadReply(kind: frame.kind, payload: payload),
        sent: pending.sent, now: now)
      if case .pause(let milliseconds) = pace {
        lanes[index].resumeAt = now + UInt64(milliseconds) * 1_000_000
        lanes[index].isDone = false
      }
      offset = frame.end
    }
    input.removeFirst(offset)
    swap(&input, &lanes[index].input)
  }

  private mutating func giveUpIfStuck(_ index: Int) {
    guard lanes[index].waitingCount > 0 else { return }
    let waited = monotonicNanoseconds() - lanes[index].pending[0].sent
    if .nanoseconds(waited) > shape.timeout { disconnect(index) }
  }

  private mutating func disconnect(_ index: Int) {
    for pending in lanes[index].pending {
      workload.lost(pending.operation, lane: index)
    }
    lanes[index] = Lane(
      server: (lanes[index].server + 1) % shape.ports.count,
      resumeAt: monotonicNanoseconds() + 20_000_000, isDone: false)
  }
}
