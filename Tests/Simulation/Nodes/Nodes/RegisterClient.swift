import CycladesClient
import CycladesGroupSimulator
import CycladesTesting
import CycladesTransport

/// A client with one connection and one operation at a time: `GET`, or `SET ... GET`, which answers
/// with the value that was there before.
///
/// It trusts the server's replies: an error that means *not done* voids an operation, and any other
/// failure leaves its outcome unknown.
final class RegisterClient: Endpoint {
  private let index: Int
  private unowned let cluster: NodeCluster
  private let reactor: Reactor
  private var connection: ConnectionID?
  private var parser = ReplyParser()
  private var node = 0
  private var operation: Int?
  private var key = 0
  private var operationCount = 0
  private var isStopped = false
  /// Operations that were answered.
  private(set) var answered = 0

  private static let timeout = Duration.seconds(3)
  /// The TTL of the keys, in milliseconds. It is longer than a run and shorter than the clock
  /// errors, so a key that a wrong clock expires shows up as a lost write.
  static let lifetime: Int64 = 600_000

  init(_ index: Int, _ cluster: NodeCluster, _ reactor: Reactor) {
    self.index = index
    self.cluster = cluster
    self.reactor = reactor
  }

  func start() { connect() }

  func stop() { isStopped = true }

  private func connect() {
    (node, parser) = (cluster.someNode(), ReplyParser())
    connection = reactor.connect(
      to: cluster.plainAddress(node), timeout: .seconds(1), endpoint: self)
  }

  private func later(_ body: @escaping (RegisterClient) -> Void) {
    let delay = Duration.microseconds(Int64(cluster.random.uniform(100...4_000)))
    reactor.schedule(after: delay + cluster.clientPause) { [weak self] in
      if let self { body(self) }
    }
  }

  func opened(_ connection: ConnectionID) { begin() }

  private func begin() {
    guard !isStopped, let connection, operation == nil else { return }
    key = cluster.random.index(below: cluster.options.keys)
    let value = cluster.history.operations.count + 1
    let action: Action = cluster.random.chance(500) ? .read : .write(value)
    operation = cluster.history.begin(action, key: key)
    operationCount += 1
    note("asks node \(node + 1) to \(action == .read ? "read" : "write \(value)")")
    let words =
      switch action {
      case .read: ["GET", "key:\(key)"]
      default: ["SET", "key:\(key)", Self.digits(value), "GET", "PX", "\(Self.lifetime)"]
      }
    var request = "*\(words.count)\r\n"
    for word in words { request += "$\(word.utf8.count)\r\n\(word)\r\n" }
    reactor.send(connection, copying: request)
    let number = operationCount
    reactor.schedule(after: Self.timeout) { [weak self] in
      guard let self, number == operationCount, operation != nil else { return }
      reactor.close(connection, flush: false)
    }
  }

  /// Encodes a value. Every sixteenth is padded with leading zeros to exercise the path for large
  /// values.
  private static func digits(_ value: Int) -> String {
    let digits = String(value)
    return value % 16 == 0 ? padding + digits : digits
  }

  private static let padding = String(repeating: "0", count: 40_000)

  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    guard let current = operation else { return Progress(consumed: 0) }
    switch ((try? parser.take(bytes)) ?? [.push(.null)]).first {
    case nil: break
    case .reply(.null): finish(current, found: 0)
    case .reply(.bytes(let digits)):
      finish(current, found: Int(String(decoding: digits, as: UTF8.self)) ?? -1)
    case .failure(let error): refuse(current, error.description)
    case let other?: cluster.fail(.order, "a client got an unexpected reply: \(other)")
    }
    return Progress(consumed: bytes.byteCount)
  }

  private func finish(_ current: Int, found: Int) {
    note("gets \(found)")
    cluster.history.finish(current, found: found)
    answered += 1
    next()
  }

  private func refuse(_ current: Int, _ error: String) {
    let code = error.prefix { $0 != " " }
    note("gets the error \(code)")
    switch code {
    case "CLUSTERDOWN", "TRYAGAIN",
      "OOM" where cluster.workload.mayLackSpace:
      cluster.statistics.refused += 1
      cluster.history.abandon(current)
    case "UNKNOWNOUTCOME":
      cluster.statistics.unknown += 1
    default:
      cluster.fail(.order, "a client got an unexpected error: \(error)")
    }
    next()
  }

  private func note(_ event: String) { cluster.note("client \(index) \(event)", about: key) }

  private func next() {
    operation = nil
    later { $0.begin() }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    self.connection = nil
    if operation != nil {
      note("loses its connection")
      cluster.statistics.unknown += 1
      operation = nil
    }
    if !isStopped { later { $0.connect() } }
  }
}
