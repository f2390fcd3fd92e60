import CycladesTesting
import CycladesPaxos

/// The simulated network, with a separate link for each direction of each pair of nodes.
struct Network {
  private let count: Int
  private var isCut: [Bool]
  private var lastArrival: [UInt64]
  /// Nothing arrives over a clogged link before this time.
  private var cloggedUntil: [UInt64]
  /// Until when each link is busy transmitting earlier messages.
  private var busyUntil: [UInt64]
  private var byteTime: UInt64
  /// The connection number of each link. On slow links, where messages queue for long, a reconnect
  /// drops them.
  private var connections: [Int]
  var isOrdered: Bool
  var loss: UInt64
  var duplication: UInt64
  var delayMinimum: UInt64
  var delaySpread: UInt64

  init(_ swarm: Swarm) {
    count = swarm.nodes + swarm.spares
    isCut = Array(repeating: false, count: count * count)
    lastArrival = Array(repeating: 0, count: count * count)
    cloggedUntil = lastArrival
    busyUntil = lastArrival
    byteTime = swarm.byteTime
    connections = Array(repeating: 0, count: count * count)
    isOrdered = swarm.isOrdered
    loss = swarm.loss
    duplication = swarm.duplication
    delayMinimum = swarm.delayMinimum
    delaySpread = swarm.delaySpread
  }

  func isOpen(from: Int, to: Int) -> Bool { !isCut[from * count + to] }

  /// Like `isOpen(from:to:)`, for a message sent over a particular connection.
  func isOpen(from: Int, to: Int, _ connection: Int) -> Bool {
    isOpen(from: from, to: to) && self.connection(from: from, to: to) == connection
  }

  func connection(from: Int, to: Int) -> Int { connections[from * count + to] }

  /// Replaces the connection between two nodes.
  mutating func renew(_ a: Int, _ b: Int) {
    guard byteTime > 0 else { return }
    for link in [a * count + b, b * count + a] {
      connections[link] += 1
      busyUntil[link] = 0
    }
  }

  mutating func setCut(_ cut: Bool, from: Int, to: Int) { isCut[from * count + to] = cut }

  /// The arrival times of a message sent now: usually one, none if it is lost, two if it is
  /// duplicated.
  ///
  /// Loss is decided at sending. A message is also lost if its link is cut before it arrives.
  mutating func arrivals(
    of byteCount: Int = 0, from: Int, to: Int, now: UInt64, random: inout SplitMix
  ) -> (UInt64?, UInt64?) {
    guard isOpen(from: from, to: to), !random.chance(loss) else { return (nil, nil) }
    let link = from * count + to
    // A large message takes time to transmit, and delays later ones.
    let sent = max(now, busyUntil[link]) + UInt64(byteCount) * byteTime
    busyUntil[link] = sent
    let first = arrival(link, sent: sent, random: &random)
    guard random.chance(duplication) else { return (first, nil) }
    return (first, arrival(link, sent: sent, random: &random))
  }

  private mutating func arrival(_ link: Int, sent: UInt64, random: inout SplitMix) -> UInt64 {
    var delay = delayMinimum + random.next() % (delaySpread + 1)
    // A long tail: one message in sixteen takes up to eight times as long.
    if random.next() % 16 == 0 { delay += random.next() % (8 * delaySpread + 1) }
    var time = max(sent, cloggedUntil[link]) + delay
    if isOrdered {
      time = max(time, lastArrival[link] + 1)
      lastArrival[link] = time
    }
    return time
  }

  /// Delays all messages to, or from, a node.
  mutating func clog(_ node: Int, until time: UInt64, isInbound: Bool) {
    for other in 0..<count {
      cloggedUntil[isInbound ? other * count + node : node * count + other] = time
    }
  }

  /// Opens all links between these nodes.
  mutating func heal(_ nodes: [Int]) {
    for from in nodes { for to in nodes { setCut(false, from: from, to: to) } }
  }

  /// Ends all clogs. New messages overtake the delayed ones, as on a new connection.
  mutating func unclog() {
    for link in cloggedUntil.indices {
      cloggedUntil[link] = 0
      busyUntil[link] = 0
      lastArrival[link] = 0
    }
  }

  /// Makes links ordered and fast, as TCP is within a data centre.
  mutating func makePrompt() {
    isOrdered = true
    byteTime = 0
    delaySpread = min(delaySpread, SteadyLoad.delaySpreadMax)
  }

  /// Whether a message that is sent now certainly arrives, in order and within a heartbeat.
  func isPrompt(from: Int, to: Int, at now: UInt64) -> Bool {
    let link = from * count + to
    return isOpen(from: from, to: to) && isOrdered && loss == 0 && byteTime == 0
      && delaySpread <= SteadyLoad.delaySpreadMax && cloggedUntil[link] <= now
      && lastArrival[link] <= now + Timing().heartbeat
  }

  /// Cuts links after one of the patterns that consensus protocols are known to trip over.
  mutating func partition(around center: Int, random: inout SplitMix) {
    heal(Array(0..<count))
    switch random.next() % 6 {
    case 0:
      // Two sides.
      let side = (0..<count).map { _ in random.chance(500) }
      cut { side[$0] != side[$1] }
    case 1:
      // One node alone.
      cut { $0 == center || $1 == center }
    case 2:
      // One node hears nobody, or is heard by nobody.
      if random.chance(500) { cut { from, _ in from == center } } else { cut { $1 == center } }
    case 3:
      // A chain: every node hears its neighbours only.
      cut { max($0, $1) - min($0, $1) > 1 }
    case 4:
      // A star: one node hears all others, who do not hear each other.
      cut { $0 != center && $1 != center }
    default:
      // Any directed links.
      let link = (0..<count).map { _ in (0..<count).map { _ in random.chance(300) } }
      cut { link[$0][$1] }
    }
  }

  private mutating func cut(where isCut: (_ from: Int, _ to: Int) -> Bool) {
    for from in 0..<count {
      for to in 0..<count where from != to && isCut(from, to) { setCut(true, from: from, to: to) }
    }
  }
}

extension Message {
  /// The bytes of the values that it carries.
  var byteCount: Int {
    switch self {
    case .accept(let entry): entry.payload.byteCount
    case .promise(_, _, _, let entries, _), .learn(let entries):
      entries.reduce(0) { $0 + $1.payload.byteCount }
    default: 0
    }
  }
}
