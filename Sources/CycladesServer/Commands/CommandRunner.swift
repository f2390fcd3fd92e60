import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Runs server commands, first collecting the parts that other reactors and nodes have in them.
final class CommandRunner: ServerCommandRunner {
  /// The other reactors' reports for the command that is running.
  private(set) var siblingReports: [ReactorReport] = []
  /// The other reactors' and nodes' results for the ``FanOutCommand`` that is running.
  private(set) var answers: [ClusterQueries.Answer] = []

  /// Who else has a part in a request.
  private struct Participants {
    /// Whether this node's other reactors report.
    var areReporting = false
    /// The other nodes that take part in a ``FanOutCommand``, besides this node's other reactors.
    var fanOut: (peers: [NodeID], timeout: ClusterQueries.Timeout)?
    /// Whether all reactors of this node return their freed memory.
    var arePurging = false

    var isEmpty: Bool { !areReporting && fanOut == nil && !arePurging }
  }

  private let table = ServerCommands()
  private let reactor: Reactor
  private let queries: ClusterQueries
  private let siblings: SharedHost?
  /// Parses saved requests while the connection's parser is in use.
  private let parser: RequestParser

  init(_ cluster: ClusterView, queries: ClusterQueries, siblings: SharedHost?) {
    self.queries = queries
    self.siblings = siblings
    reactor = cluster.reactor
    parser = cluster.configuration.makeParser()
  }

  func isAllowedWhileSubscribed(_ command: Command) -> Bool {
    table.isAllowedWhileSubscribed(command)
  }

  func isImmediate(_ command: Command) -> Bool { table.isImmediate(command) }

  func isQueueable(_ command: Command) -> Bool { table.isQueueable(command) }

  /// The reports of all reactors, this one first, for the command that is running.
  func reports(of node: StoreNode) -> [ReactorReport] { [ReactorReport(node)] + siblingReports }

  /// Starts a command outside a transaction. Returns false if it must wait.
  func start(
    _ command: Command, _ arguments: borrowing Arguments, _ request: RawSpan,
    for client: ClientConnection
  ) -> Bool {
    if command.name == "client", client.node.tracking.pausesForEarlierWrites(client, arguments) {
      return false
    }
    if client.port == .sentinel, let isStarted = SentinelPort.run(command, arguments, for: client) {
      return isStarted
    }
    if participants(in: command, arguments, of: client).isEmpty {
      return table.run(command, arguments, for: client)
    }
    let sequence = client.waitForTask()
    prepare([[UInt8](copying: request)], for: client) { [weak client] in
      client?.completeBarrier(sequence, $0[0])
    }
    return true
  }

  func run(_ request: [UInt8], for client: ClientConnection, _ reply: inout Reply) {
    guard case .request = parser.parse(request.rawSpan) else {
      preconditionFailure("a saved request was parsed before")
    }
    let arguments = parser.arguments(of: request.rawSpan)
    table.appendReply(Command.named(arguments[0])!, arguments, for: client, &reply)
  }

  func needsPreparation(_ requests: [[UInt8]], for client: ClientConnection) -> Bool {
    requests.contains { !participants(in: $0, of: client).isEmpty }
  }

  func prepare(
    _ requests: [[UInt8]], for client: ClientConnection, _ done: @escaping ([Prepared]) -> Void
  ) {
    var reports = [[ReactorReport]](repeating: [], count: requests.count)
    var results = [[ClusterQueries.Answer]](repeating: [], count: requests.count)
    var outstanding = 0
    let arrived = { [self] in
      outstanding -= 1
      guard outstanding == 0 else { return }
      done(requests.indices.map { prepared(requests[$0], reports[$0], results[$0]) })
    }
    for (index, request) in requests.enumerated() {
      let participants = participants(in: request, of: client)
      if participants.areReporting, let siblings {
        outstanding += 1
        siblings.askOthers({ $0.commands.runPart(of: request, on: $0) }) {
          reports[index] = $0
          arrived()
        }
      }
      if participants.arePurging {
        outstanding += 1
        client.node.memory.purge(arrived)
      }
      if let (peers, timeout) = participants.fanOut {
        outstanding += 1
        let question: [UInt8] = [client.port == .sentinel ? 1 : 0] + request
        queries.ask(.command, question, peers: peers, timeout: timeout) {
          results[index] = $0
          arrived()
        }
      }
    }
    guard outstanding == 0 else { return }
    outstanding = 1
    reactor.schedule(after: .zero, arrived)
  }

  private func prepared(
    _ request: [UInt8], _ reports: [ReactorReport], _ results: [ClusterQueries.Answer]
  ) -> Prepared {
    { [self] client, reply in
      (siblingReports, answers) = (reports, results)
      defer { (siblingReports, answers) = ([], []) }
      run(request, for: client, &reply)
    }
  }

  /// Does this reactor's part of a ``FanOutCommand`` that a client sent to another reactor or node.
  ///
  /// - Parameter question: `| is from the sentinel port u8 | request |`
  func answer(_ question: [UInt8], on node: StoreNode) -> [[UInt8]] {
    let request = Array(question.dropFirst())
    guard case .request = parser.parse(request.rawSpan) else { return [] }
    let arguments = parser.arguments(of: request.rawSpan)
    guard arguments.count > 0, let fanOut = Command.named(arguments[0])?.fanOut(arguments) else {
      return []
    }
    return question[0] == 1 ? fanOut.performForSentinel(on: node) : fanOut.perform(on: node)
  }

  /// Does this reactor's part of a command that a client of another reactor sent.
  private func runPart(of request: [UInt8], on node: StoreNode) -> ReactorReport {
    let report = ReactorReport(node)
    guard case .request = parser.parse(request.rawSpan) else { return report }
    let arguments = parser.arguments(of: request.rawSpan)
    if arguments.equals(0, "SCRIPT") {
      let directory = node.scripts.directory
      if arguments.equals(1, "LOAD"), arguments.count == 3 { _ = directory.load(arguments[2]) }
      if arguments.equals(1, "FLUSH") { directory.flushLocally() }
    } else if arguments.equals(0, "SLOWLOG"), arguments.equals(1, "RESET") {
      node.statistics.slowLog.removeAll()
    } else if arguments.equals(0, "CLIENT") {
      node.tracking.observeChangesForSibling()
    }
    return report
  }

  private func participants(in request: [UInt8], of client: ClientConnection) -> Participants {
    guard case .request = parser.parse(request.rawSpan) else { return Participants() }
    let arguments = parser.arguments(of: request.rawSpan)
    guard let command = Command.named(arguments[0]) else { return Participants() }
    return participants(in: command, arguments, of: client)
  }

  private func participants(
    in command: Command, _ arguments: borrowing Arguments, of client: ClientConnection
  ) -> Participants {
    var participants = Participants(
      areReporting: siblings != nil && needsReports(command, arguments))
    participants.arePurging =
      command.name == "memory" && arguments.count == 2 && arguments.equals(1, "PURGE")
    if let fanOut = command.fanOut(arguments) {
      let peers = queries.peers(for: client).filter { fanOut.concerns($0) }
      if siblings != nil || !peers.isEmpty { participants.fanOut = (peers, fanOut.timeout) }
    }
    return participants
  }

  /// Whether a command needs the reports of this node's other reactors.
  private func needsReports(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    switch command.name {
    case "info", "memory": true
    case "client": arguments.equals(1, "TRACKING")
    case "cyclades": ["STATUS", "NODES"].contains(arguments.string(1).uppercased())
    case "latency": arguments.string(1).uppercased() == "HISTOGRAM"
    case "slowlog": ["GET", "LEN", "RESET"].contains(arguments.string(1).uppercased())
    case "script": ["LOAD", "FLUSH"].contains(arguments.string(1).uppercased())
    default: false
    }
  }
}
