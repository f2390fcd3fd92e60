internal import CycladesReplication
internal import CycladesTransport
internal import Logging

/// A connection to the cluster's leader, which reconnects as needed.
///
/// It tries the known nodes in turn. A follower redirects to the leader, and every node lists the
/// others, so one seed address is enough. A node that times out is treated as dead, because it may
/// be suspended while another leads.
final class NodeLink: Endpoint {
  private let reactor: Reactor
  private var nodes: [SocketAddress]
  private var next = 0
  private var connection: ConnectionID?
  private var isOpen = false
  /// Ticks since the node's last message. Wall time would expire while job code blocks the reactor.
  private var silentTicks = 0
  private var isClosed = false
  /// When a node last sent something other than a redirect.
  private(set) var lastServed = Instant.current()

  /// Why the last connection attempt failed, if it did.
  private(set) var connectionFailure: String?

  /// Called when a connection opens, to send the first message.
  var greet: () -> Void = {}
  /// Called with each frame that the link does not handle itself.
  var take: (Frame) throws -> Void = { _ in }
  /// Called when the connection to the leader closes.
  var lost: () -> Void = {}
  /// Called when waiting cannot help, because the nodes and this process have different credentials.
  var rejected: (MapReduceError) -> Void = { _ in }
  /// Called when a node accepts the credentials, or all have been tried and none rejects them.
  var checked: () -> Void = {}
  /// The attempts since a node's last message, and why each node that rejected one did so.
  private var failedAttempts = 0
  private var rejections: [SocketAddress: CloseReason] = [:]
  private var isServed = false
  /// Whether a leader has ever answered.
  private(set) var wasServed = false
  /// Whether any node has ever accepted a connection.
  private(set) var wasConnected = false

  /// The delay between connection attempts, and the timeout in ticks of 250 ms. Nodes send a
  /// heartbeat twice a second.
  private static let retryDelay = Duration.milliseconds(50)
  private static let timeoutTicks = 6
  private static let hangUpsMax = 20

  init(_ nodes: [SocketAddress], on reactor: Reactor) {
    self.nodes = nodes
    self.reactor = reactor
  }

  /// The node that is connected or being tried.
  var node: SocketAddress { nodes[next % nodes.count] }

  func start() {
    connect()
    watch()
  }

  func close() {
    isClosed = true
    if let connection { reactor.close(connection, flush: true) }
  }

  /// Sends a frame, or drops it if no connection is open.
  func send(_ frame: Frame) {
    if let connection, isOpen { reactor.send(connection, frame) }
  }

  private func connect() {
    guard !isClosed else { return }
    silentTicks = 0
    let address = nodes[next % nodes.count]
    connection = reactor.connect(
      to: address, mode: .frames(maximumSize: Frame.maximumSize),
      tls: reactor.frameTLS(naming: address), timeout: .seconds(2), endpoint: self)
  }

  private func watch() {
    guard !isClosed else { return }
    silentTicks += 1
    if let connection, isOpen, silentTicks > NodeLink.timeoutTicks {
      reactor.close(connection, flush: false)
    }
    _ = reactor.schedule(after: .milliseconds(250)) { [weak self] in self?.watch() }
  }

  func opened(_ connection: ConnectionID) {
    guard connection == self.connection else { return }
    isOpen = true
    wasConnected = true
    silentTicks = 0
    greet()
  }

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    guard connection == self.connection, !isClosed else { return }
    silentTicks = 0
    do {
      let frame = try Frame(verifying: bytes)
      failedAttempts = 0
      if !rejections.isEmpty { rejections = [:] }
      checked()
      switch frame.kind {
      case .redirect:
        // The leader comes first, if there is one.
        try learn(frame, isLeaderFirst: frame.extra == 1)
        reactor.close(connection, flush: false)
      case .nodes:
        try learn(frame, isLeaderFirst: false)
        serve()
      default:
        serve()
        try take(frame)
      }
    } catch {
      reactor.logger.warning(
        "closed a node connection after a protocol error", metadata: ["reason": "\(error)"])
      reactor.close(connection, flush: false, reason: .protocolViolation)
    }
  }

  private func serve() {
    isServed = true
    wasServed = true
    lastServed = .current()
  }

  private func learn(_ frame: Frame, isLeaderFirst: Bool) throws {
    var reader = ByteReader(frame.payload.rawSpan)
    let told = try reader.readList { try $0.readAddress() }
    let current = nodes[next % nodes.count]
    for node in told where !nodes.contains(node) { nodes.append(node) }
    let wanted = isLeaderFirst ? told.first ?? current : current
    next = nodes.firstIndex(of: wanted) ?? next
    skipsNext = !isLeaderFirst
  }

  /// Whether to advance `next` when the connection closes. False after a redirect to a known
  /// leader.
  private var skipsNext = true
  /// Whether this attempt follows such a redirect.
  private var isAtLeader = false

  /// One follower with other credentials must not stop a running job, so that takes the leader or
  /// all nodes. At the start, the others may also be unreachable.
  private func noteFailure(_ reason: CloseReason) {
    guard !isClosed else { return }
    failedAttempts += 1
    // A node without TLS just hangs up, as does one that dies, so that counts only if it repeats.
    let isRepeated = reason == .tlsFailed && failedAttempts > Self.hangUpsMax * nodes.count
    if reason.isTLSRejection || isRepeated { rejections[node] = reason }
    if isAtLeader, reason.isTLSRejection { return reject(by: node, reason) }
    guard failedAttempts >= nodes.count else { return }
    if let (address, reason) = rejections.first {
      if !wasServed || rejections.count == nodes.count { reject(by: address, reason) }
    } else if reason != .tlsFailed {
      checked()
    }
  }

  private func reject(by node: SocketAddress, _ reason: CloseReason) {
    // With this code, the parts of an earlier run stay.
    rejected(MapReduceError(.ledger, "cannot connect to the job node \(node): \(reason)"))
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard connection == self.connection else { return }
    self.connection = nil
    connectionFailure = isOpen && reason != .tlsFailed ? nil : "\(node): \(reason)"
    noteFailure(reason)
    isOpen = false
    isAtLeader = !skipsNext
    if skipsNext { next += 1 }
    skipsNext = true
    if isServed {
      isServed = false
      lost()
    }
    guard !isClosed else { return }
    _ = reactor.schedule(after: NodeLink.retryDelay) { [weak self] in self?.connect() }
  }
}
