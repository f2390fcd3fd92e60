import CycladesReplication
import CycladesStore
import CycladesTransport

/// Runs server commands, first collecting the other reactors' parts of those that concern the whole
/// node.
final class CommandRunner: ServerCommandRunner {
  /// The other reactors' reports for the command that is running.
  private(set) var siblingReports: [ReactorReport] = []

  private let table = ServerCommands()
  private let reactor: Reactor
  private let siblings: SharedHost?
  /// Parses saved requests while the connection's parser is in use.
  private let parser: RequestParser

  init(_ cluster: ClusterView, siblings: SharedHost?) {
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
    guard siblings != nil, concernsNode(command, arguments) else {
      return table.run(command, arguments, for: client)
    }
    let sequence = client.waitForTask()
    prepare([[UInt8](copying: request)]) { [weak client] in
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

  func prepare(_ requests: [[UInt8]], _ done: @escaping ([Prepared]) -> Void) {
    let concerned = requests.map(concernsNode)
    guard let siblings, concerned.contains(true) else {
      reactor.schedule(after: .zero) { [self] in done(requests.map { prepared($0, []) }) }
      return
    }
    let question: @Sendable (StoreNode) -> [ReactorReport?] = { node in
      zip(requests, concerned).map { $1 ? node.commands.runPart(of: $0, on: node) : nil }
    }
    siblings.askOthers(question) { [self] answers in
      done(
        requests.indices.map { index in prepared(requests[index], answers.compactMap { $0[index] })
        })
    }
  }

  private func prepared(_ request: [UInt8], _ reports: [ReactorReport]) -> Prepared {
    { [self] client, reply in
      siblingReports = reports
      defer { siblingReports = [] }
      run(request, for: client, &reply)
    }
  }

  /// Does this reactor's part of a command that a client of another reactor sent.
  private func runPart(of request: [UInt8], on node: StoreNode) -> ReactorReport {
    var report = ReactorReport(node)
    guard case .request = parser.parse(request.rawSpan) else { return report }
    let arguments = parser.arguments(of: request.rawSpan)
    if arguments.equals(0, "SCRIPT") {
      let directory = node.scripts.directory
      if arguments.equals(1, "LOAD"), arguments.count == 3 { directory.addLocally(arguments[2]) }
      if arguments.equals(1, "FLUSH") { directory.flushLocally() }
    } else if arguments.equals(0, "SLOWLOG"), arguments.equals(1, "RESET") {
      node.statistics.slowLog.removeAll()
    } else if arguments.equals(0, "CLIENT") {
      if arguments.equals(1, "TRACKING") {
        node.tracking.observeChangesForSibling()
      } else if let action = try? ClientAction(arguments) {
        // The client's own reactor reports a malformed command.
        report.clients = action.perform(on: node, for: nil)
      }
    }
    return report
  }

  private func concernsNode(_ request: [UInt8]) -> Bool {
    guard siblings != nil, case .request = parser.parse(request.rawSpan) else { return false }
    let arguments = parser.arguments(of: request.rawSpan)
    guard let command = Command.named(arguments[0]) else { return false }
    return concernsNode(command, arguments)
  }

  /// Whether a command needs the other reactors.
  private func concernsNode(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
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
