import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Shows commands, as they start, to MONITOR clients and to a slow log that takes all commands.
///
/// A monitor on the plain port sees the clients of all nodes, and one on the cluster port those of
/// its node. A reactor with monitors broadcasts a lease, during which the others broadcast their
/// commands once per iteration, unless the link to a peer is backed up:
///
/// ```
/// | NoticeKind u8 | 0 |              a lease on the commands of the sender's node
/// | NoticeKind u8 | 1 |              a lease on those of all nodes
/// | NoticeKind u8 | 2 | line ... |   commands
/// ```
final class CommandFeed: IterationFeature {
  private enum Form: UInt8 {
    case nodeLease, clusterLease, lines
  }

  /// Whether `note` has anything to do: the one check that every command makes.
  private(set) var isActive = false
  /// Whether `slowlog-log-slower-than` is 0.
  var logsAll = false { didSet { updateActivity() } }

  private let clients: Clients
  private let cluster: ClusterView
  private var monitors: [ConnectionID] = [] { didSet { updateActivity() } }
  /// Until when monitors elsewhere want this reactor's commands.
  private var leasedUntil: Instant? { didSet { updateActivity() } }
  private var renewedAt = Instant(nanoseconds: 0)
  /// The lines of this iteration for monitors elsewhere.
  private var lines: [UInt8] = []

  private static let renewalInterval = Duration.seconds(1)
  private static let leaseDuration = Duration.seconds(3)

  init(_ clients: Clients) {
    self.clients = clients
    cluster = clients.cluster
  }

  private func updateActivity() { isActive = logsAll || !monitors.isEmpty || leasedUntil != nil }

  /// MONITOR
  func addMonitor(_ client: ClientConnection) {
    if !monitors.contains(client.connection) { monitors.append(client.connection) }
    renewLease()
  }

  /// Reports a command that has started.
  func note(_ command: Command, _ arguments: borrowing Arguments, of client: ClientConnection) {
    // Shards time all other data commands.
    if command.name == "get" || command.name == "set" && arguments.count == 3,
      !client.flags.contains(.multi)
    {
      logUntimed(command, arguments, of: client)
    }
    guard !monitors.isEmpty || leasedUntil != nil, command.name != "monitor",
      Self.isShown(command, arguments, of: client)
    else { return }
    let line = MonitorLine.make(arguments, from: client)
    for connection in monitors { clients[connection]?.push(line) }
    if leasedUntil != nil { lines += line }
  }

  /// Adds a command that is not timed to a slow log that takes all commands.
  func logUntimed(
    _ command: Command, _ arguments: borrowing Arguments, of client: ClientConnection
  ) {
    guard logsAll, Self.isShown(command, arguments, of: client) else { return }
    clients.statistics.slowLog.note(
      untimed: arguments, at: Int64(cluster.host.time),
      client: (client.address, client.session.name))
  }

  /// Leaves out the sentinel port, and commands that may carry a password.
  private static func isShown(
    _ command: Command, _ arguments: borrowing Arguments, of client: ClientConnection
  ) -> Bool {
    client.port != .sentinel && !command.flags.contains(.noAuth) && command.name != "migrate"
      && !command.mayCarryPassword(arguments)
  }

  private func renewLease() {
    renewedAt = cluster.reactor.now
    let isWide = monitors.contains { clients[$0]?.port == .plain }
    let notice = [NoticeKind.monitor.rawValue, (isWide ? Form.clusterLease : .nodeLease).rawValue]
    cluster.host.notify(notice.rawSpan)
  }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.monitor] }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    guard notice.byteCount >= 2, let form = Form(rawValue: notice.byte(at: 1)) else { return }
    let isOwnNode = peer == cluster.id
    if form != .lines {
      if isOwnNode || form == .clusterLease {
        leasedUntil = cluster.reactor.now + Self.leaseDuration
      }
    } else if !monitors.isEmpty {
      let lines = [UInt8](copying: notice.extracting(2..<notice.byteCount))
      for connection in monitors {
        if let client = clients[connection], isOwnNode || client.port == .plain {
          client.push(lines)
        }
      }
    }
  }

  func iterationEnding() {
    guard isActive else { return }
    let now = cluster.reactor.now
    if !lines.isEmpty {
      let notice = [NoticeKind.monitor.rawValue, Form.lines.rawValue] + lines
      lines = []
      let host = cluster.host
      host.stream(notice.rawSpan) { !host.isBacklogged($0) }
    }
    if let leasedUntil, now >= leasedUntil { self.leasedUntil = nil }
    if !monitors.isEmpty, now - renewedAt >= Self.renewalInterval { renewLease() }
  }

  func connectionReset(_ client: ClientConnection) {
    if let index = monitors.firstIndex(of: client.connection) { monitors.remove(at: index) }
  }
}

extension Command {
  /// Whether an administrative request may have a password among its arguments, including those
  /// that only Redis accepts.
  func mayCarryPassword(_ arguments: borrowing Arguments) -> Bool {
    guard arguments.count > 2 else { return false }
    switch name {
    case "acl": return arguments.equals(1, "SETUSER") || arguments.equals(1, "DRYRUN")
    case "sentinel": return arguments.equals(1, "SET") || arguments.equals(1, "CONFIG")
    case "config" where arguments.equals(1, "SET"):
      // As in requirepass, masterauth and tls-key-file-pass.
      for index in 2..<arguments.count {
        let word = arguments.string(index).lowercased()
        if word.hasSuffix("pass") || word.hasSuffix("auth") { return true }
      }
      return false
    default: return false
    }
  }
}
