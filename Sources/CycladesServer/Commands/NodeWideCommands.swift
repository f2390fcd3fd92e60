import CycladesReplication
import CycladesStore
import CycladesTransport

/// What one reactor of a node contributes to a command that concerns all of them, such as INFO.
///
/// Every reactor does its part of the command; the one that has the client puts the reply together. Where
/// there is one reactor, its part is the whole.
struct NodePart: Sendable {
  /// The groups that the reactor has, and behind those of the shards that of the cluster's map.
  var groups: [GroupStatus] = []
  /// Of each database, the keys in the reactor's copies of shards.
  var databases = [KeyCounts](repeating: KeyCounts(), count: KeyName.databaseCount)
  /// Keys in the reactor's copies of shards.
  var keyCounts: [UInt32: Int] = [:]
  var keyUse = KeyUse()
  var usedBytes = 0
  /// What came in and went out on all connections, those to other nodes included.
  var receivedBytes: UInt64 = 0
  var sentBytes: UInt64 = 0
  var log: LogStatus
  var statistics: ServerStatistics
  var times: CommandTimes
  var clientCount = 0
  var blockedCount = 0
  var trackingCount = 0
  /// Commands that took long, the latest last.
  var slowest: [SlowLog.Entry] = []
  /// Of what CLIENT does with all clients of a node.
  var clients = ClientPart()
}

extension [NodePart] {
  /// The sum of a figure over all reactors.
  func total<Number: AdditiveArithmetic>(_ figure: KeyPath<NodePart, Number>) -> Number {
    reduce(.zero) { $0 + $1[keyPath: figure] }
  }
}

extension StoreNode {
  /// What this reactor has; of nothing that takes long.
  private var ownPart: NodePart {
    let groups = host.groups.filter { siblings?.share.has($0.id) ?? true }
    var part = NodePart(
      groups: groups, log: host.logStatus, statistics: statistics, times: times.value)
    for group in groups { part.keyCounts[group.id] = host.shard(group.id)?.keyCount }
    for copy in copies {
      part.keyUse += copy.keyUse
      for (database, counts) in copy.keyCounts.enumerated() {
        part.databases[database] += counts
      }
    }
    part.usedBytes = usedBytes
    (part.receivedBytes, part.sentBytes) = (
      reactor.statistics.receivedBytes, reactor.statistics.sentBytes
    )
    part.clientCount = clients.count
    part.blockedCount = blocked.count + suspendedCount
    part.trackingCount = tracking.clients.count
    part.slowest = slowLog.entries
    return part
  }

  /// What all reactors have, in the middle of a command for which the others did their part.
  var parts: [NodePart] { [ownPart] + otherParts }

  /// Does this reactor's part of a command that a client of another one sent.
  private func part(of request: [UInt8]) -> NodePart {
    var part = ownPart
    guard case .request = queuedParser.parse(request.rawSpan) else { return part }
    let arguments = queuedParser.arguments(of: request.rawSpan)
    if arguments.equals(0, "SCRIPT") {
      if arguments.equals(1, "LOAD"), arguments.count == 3 { scripts.note(arguments[2]) }
      if arguments.equals(1, "FLUSH") { scripts.removeAll() }
    }
    if arguments.equals(0, "SLOWLOG"), arguments.equals(1, "RESET") { slowLog.removeAll() }
    guard arguments.equals(0, "CLIENT") else { return part }
    if arguments.equals(1, "TRACKING") {
      trackForOthers()
      return part
    }
    // What is wrong with the command is said where its client is.
    if let action = try? ClientAction(arguments) { part.clients = carryOut(action, for: nil) }
    return part
  }

  /// Has the other reactors do their parts of some commands; `done` is called in a later turn, with a
  /// list for each command that is empty where one reactor knows enough.
  func gatherParts(of requests: [[UInt8]], _ done: @escaping ([[NodePart]]) -> Void) {
    let concerned = requests.map(concernsNode)
    guard let siblings, concerned.contains(true) else {
      return _ = reactor.schedule(after: .zero) { done(requests.map { _ in [] }) }
    }
    siblings.askOthers({ node in
      zip(requests, concerned).map { $1 ? node.part(of: $0) : nil }
    }) { answers in
      done(requests.indices.map { index in answers.compactMap { $0[index] } })
    }
  }

  private func concernsNode(_ request: [UInt8]) -> Bool {
    guard siblings != nil, case .request = queuedParser.parse(request.rawSpan) else { return false }
    let arguments = queuedParser.arguments(of: request.rawSpan)
    guard let command = Command.named(arguments[0]) else { return false }
    return concernsNode(command, arguments)
  }

  /// Whether a command of the server's needs what other reactors have.
  func concernsNode(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    switch command.name {
    case "info": true
    case "client":
      ["LIST", "KILL", "UNBLOCK", "PAUSE", "UNPAUSE", "TRACKING"]
        .contains(arguments.string(1).uppercased())
    case "cyclades": ["STATUS", "NODES"].contains(arguments.string(1).uppercased())
    case "latency": arguments.string(1).uppercased() == "HISTOGRAM"
    case "slowlog": ["GET", "LEN", "RESET"].contains(arguments.string(1).uppercased())
    case "script": ["LOAD", "FLUSH"].contains(arguments.string(1).uppercased())
    default: false
    }
  }
}

extension Client {
  /// Answers a command that concerns the whole node when the other reactors have done their part.
  func answerForNode(_ request: RawSpan) {
    let request = [UInt8](copying: request)
    let sequence = waitForOthers()
    node.gatherParts(of: [request]) { [weak self] parts in
      self?.finish(sequence) { $0.serve(request, parts[0], &$1) }
    }
  }
}
