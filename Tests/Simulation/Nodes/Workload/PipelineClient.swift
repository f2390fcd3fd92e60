import CycladesClient
import CycladesReplication
package import CycladesTransport

/// The source of the requests of a ``PipelineClient``.
package protocol Workload: AnyObject {
  /// Called for each new connection, before its other requests.
  func opened(_ client: PipelineClient)
  /// Sends the next requests of an idle client.
  func next(for client: PipelineClient)
  func fail(_ message: String)
}

/// A connection that pipelines the requests of a ``Workload``, on a real or a simulated
/// reactor. It connects to another node whenever it is closed.
package final class PipelineClient: Endpoint {
  private struct Request {
    let count: Int
    /// Gets a reply for each command, or `nil` if the connection was lost.
    let done: ([StoreReply]?) -> Void
  }

  private let workload: any Workload
  private let reactor: Reactor
  private let address: () -> SocketAddress
  private let pause: () -> Duration
  private var connection: ConnectionID?
  private var parser = ReplyParser()
  private var requests: ArraySlice<Request> = []
  private var replies: [StoreReply] = []
  private var output: [UInt8] = []
  private var timer: Timer?
  /// The number of the current connection in the history.
  var number = 0

  private static let timeout = Duration.seconds(6)

  package init(
    _ workload: any Workload, on reactor: Reactor, address: @escaping () -> SocketAddress,
    pause: @escaping () -> Duration
  ) {
    (self.workload, self.reactor, self.address, self.pause) = (workload, reactor, address, pause)
  }

  package var isIdle: Bool { requests.isEmpty }

  package func start() { _ = reactor.connect(to: address(), timeout: .seconds(1), endpoint: self) }

  func send(_ commands: [[String]], _ done: @escaping ([StoreReply]?) -> Void) {
    send(bytes: commands.map { $0.map { Array($0.utf8) } }, done)
  }

  func send(bytes commands: [[[UInt8]]], _ done: @escaping ([StoreReply]?) -> Void) {
    for words in commands {
      output += "*\(words.count)\r\n".utf8
      for word in words { output += Array("$\(word.count)\r\n".utf8) + word + [13, 10] }
    }
    requests.append(Request(count: commands.count, done: done))
  }

  package func opened(_ connection: ConnectionID) {
    (self.connection, parser) = (connection, ReplyParser())
    workload.opened(self)
    flush()
  }

  private func flush() {
    guard let connection else { return }
    if let timer { reactor.cancel(timer) }
    if !output.isEmpty { reactor.send(connection, copying: output.rawSpan) }
    output = []
    timer = reactor.schedule(after: isIdle ? pause() : Self.timeout) { [weak self] in
      guard let self else { return }
      timer = nil
      guard isIdle else { return reactor.close(connection, flush: false) }
      workload.next(for: self)
      flush()
    }
  }

  package func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    for item in (try? parser.take(bytes)) ?? [.push(.null)] {
      switch item {
      case .reply(let reply) where !isIdle: replies.append(reply)
      case .failure(let error) where !isIdle: replies.append(.error(error))
      default: workload.fail("a client got bytes that answer no command")
      }
      guard replies.count == requests.first?.count else { continue }
      let whole = replies
      replies = []
      requests.removeFirst().done(whole)
    }
    flush()
    return Progress(consumed: bytes.byteCount)
  }

  package func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    if let timer = timer.take() { reactor.cancel(timer) }
    while let request = requests.popFirst() { request.done(nil) }
    (self.connection, replies, output) = (nil, [], [])
    reactor.schedule(after: .milliseconds(20)) { [weak self] in self?.start() }
  }
}
