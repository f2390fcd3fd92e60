import CycladesReplication
import CycladesStore
import CycladesTransport

/// One client connection: it parses requests in place, sends each where it belongs, and answers in
/// the order they came.
///
/// ```
///  bytes -> parse -> server command -> reply ----------------------+
///                 -> one shard      -> host -> completed -> cell --+-> send queue, in order
///                 -> several shards -> host -> Gather    -> cell --+
/// ```
///
/// It stops reading, and leaves what it has not parsed to the transport, while it owes as much as its
/// `ReplyWindow` allows, while the client is slow to take replies, while a write waits for reads of
/// the same connection (`ProgramOrder`), and behind a command that later ones depend on (`Awaited`).
///
/// Lives on the reactor's thread.
final class Client {
  /// Which of the two listeners the client came through.
  enum Port {
    /// Cluster protocol: keys led elsewhere are answered with MOVED.
    case cluster
    /// Every command is served here, by the shard's leader wherever that is.
    case plain
  }

  /// As many small commands are started without looking at the window again, which they overshoot by
  /// no more than that; not while replies are large, or each of thousands of clients would overshoot
  /// by megabytes.
  private static let commandsPerCheck = 16
  /// A reply that is no larger is small, in bytes.
  private static let smallReply = 1024
  /// A request that is no larger is small, in bytes.
  private static let smallRequest = 512
  /// What a client may send ahead while a pop of its own waits.
  private static let unparsedMax = 64 << 10

  let id: UInt64
  let connection: ConnectionID
  let port: Port
  let address: String
  let connectedAt: Instant
  /// Strong, for speed; the node lets go of the client when its connection has closed.
  let node: StoreNode
  let reactor: Reactor
  let crowd: Crowd

  var session: ClientSession
  private let guardedTransaction = Guarded(ClientTransaction())
  var transaction: ClientTransaction {
    _read { yield guardedTransaction.value }
    _modify {
      let before = guardedTransaction.value.byteCount
      defer { node.keptBytes += guardedTransaction.value.byteCount - before }
      yield &guardedTransaction.value
    }
  }
  var awaited: Awaited?
  private let guardedListening = Guarded(Listening())
  var listening: Listening {
    _read { yield guardedListening.value }
    _modify {
      let before = guardedListening.value.memoryBytes
      defer { node.keptBytes += guardedListening.value.memoryBytes - before }
      yield &guardedListening.value
    }
  }
  /// The shard that is being copied for the client.
  var exportedGroup: UInt32?
  /// What the client asked for last; `nil` when that was no command.
  private(set) var lastCommand: Command? {
    didSet { repeatedCommand = lastCommand?.subcommands.isEmpty == true ? lastCommand : nil }
  }
  /// The last command if it has no subcommands: when it comes again, there is nothing new to note.
  private var repeatedCommand: Command?
  /// The word behind the last command, if it has subcommands.
  private(set) var lastWord = ""
  private(set) var lastRequestAt: Instant

  private let guardedReplies = Guarded(ReplyQueue())
  var replies: ReplyQueue {
    _read { yield guardedReplies.value }
    _modify { yield &guardedReplies.value }
  }
  private let guardedOrder: Guarded<ProgramOrder>
  var order: ProgramOrder {
    _read { yield guardedOrder.value }
    _modify { yield &guardedOrder.value }
  }
  /// Messages that are to be published when all before them is answered, and their bytes, 0 without any.
  private var messages: [PublishedMessage] = []
  private(set) var messageBytes = 0
  /// True while one of them is published.
  private(set) var isPublishing = false
  var window: ReplyWindow
  /// Somebody looks whether the client takes its replies.
  var idleReader = IdleReader()
  /// What groups were asked and have not answered.
  private var dutyCount = 0
  var pause = Pause.none
  /// This node has heard from others what they know, for the command at hand.
  private var hasNews = false
  /// How far the request was read that is not there as a whole.
  private var begun = RequestProgress()
  /// True when requests were left unparsed behind the reason for the pause.
  private var isHoldingInput = false
  /// True once the client sends nothing more.
  private(set) var hasInputEnded = false
  /// Bytes of messages that wait for the client to read, at most.
  var pushedBytes = 0
  /// True once the connection was closed from outside: by CLIENT KILL, or because it listened and did
  /// not read.
  var isCut = false
  /// True once nothing more is read; the connection closes behind the last reply.
  private var isEnding = false

  init(
    id: UInt64, connection: ConnectionID, port: Port, address: String, node: StoreNode
  ) {
    self.id = id
    self.connection = connection
    self.port = port
    self.address = address
    self.node = node
    reactor = node.reactor
    crowd = node.crowd
    connectedAt = node.reactor.now
    lastRequestAt = connectedAt
    session = ClientSession(node.users.stranger)
    window = ReplyWindow(node.windowLimits)
    guardedOrder = Guarded(ProgramOrder(groups: node.configuration.shardGroups))
  }

  /// Commands that are not answered yet.
  var owed: Int { replies.count }

  // MARK: - Requests

  /// Parses and starts as many requests as are there and may start now.
  func received(_ bytes: RawSpan) -> Progress {
    lastRequestAt = reactor.now
    isHoldingInput = false
    // It has read all messages, whatever else it asks for.
    if pushedBytes > 0, reactor.queuedBytes(connection) == 0 { pushedBytes = 0 }
    // As behind CLIENT PAUSE: who has given up waiting does not want it done late.
    if node.standstill.isFelt(at: reactor.now), reactor.hasEnded(connection) { isEnding = true }
    defer { closeIfDone() }
    var isTrusted = session.isTrusted
    var parser = isTrusted ? node.parser : node.strangersParser
    var progress = begun
    begun = RequestProgress()
    var consumed = 0
    var unchecked = 0
    while consumed < bytes.byteCount {
      guard !isEnding else { break }
      if unchecked == 0 || isPaused {
        guard mayStart(bytes.byteCount - consumed) else { return Progress(consumed: consumed) }
        unchecked = crowd.usualReply <= Self.smallReply ? Self.commandsPerCheck : 1
      }
      let rest = bytes.extracting(consumed..<bytes.byteCount)
      switch parser.parse(rest, from: &progress) {
      case .request(let byteCount):
        let arguments = parser.arguments(of: rest)
        let owed = replies.count
        let request = rest.extracting(0..<byteCount)
        guard arguments.count == 0 || execute(arguments, request) else {
          return Progress(consumed: consumed)
        }
        consumed += byteCount
        if session.unansweredCount > 0 { countUnanswered() }
        if session.isTrusted != isTrusted {
          isTrusted.toggle()
          parser = isTrusted ? node.parser : node.strangersParser
        }
        // What was answered at once may have been answered at length.
        let isSmall = byteCount <= Self.smallRequest && replies.count > owed
        unchecked = isSmall ? unchecked - 1 : 0
      case .incomplete(let needs):
        begun = progress
        return Progress(consumed: consumed, needs: needs)
      case .violation(let violation):
        node.statistics.protocolErrors += 1
        lastCommand = nil
        answer { $0.append(violation) }
        isEnding = true
      }
    }
    return Progress(consumed: bytes.byteCount)
  }

  /// Starts one command; false when it must wait, which leaves it unparsed.
  ///
  /// - Parameter request: the bytes that `arguments` were parsed from.
  private func execute(_ arguments: borrowing Arguments, _ request: RawSpan) -> Bool {
    guard var command = Command.named(arguments[0]) else {
      lastCommand = nil
      if arguments.equals(0, "POST") || arguments.equals(0, "HOST:") {
        // A web page may have a browser send commands in the body of a request: none is carried out.
        node.refusedBrowser(at: address)
        isEnding = true
        return true
      }
      reject { $0.appendUnknownCommand(arguments) }
      return true
    }
    if repeatedCommand !== command { note(command, arguments) }
    guard admits(&command, arguments) else {
      if !isSuspended { node.times.value.began(lastCommand!.code) }
      return !isSuspended
    }
    let owed = dutyCount
    if database > 0 || command.crossesDatabases, command.hasKeys {
      guard named(command, arguments, { start(command, $0, request) }) else { return false }
    } else {
      guard start(command, arguments, request) else { return false }
    }
    if node.isMonitored { node.show(command, arguments, of: self) }
    if dutyCount == owed || isPopping { node.times.value.began(lastCommand!.code) }
    return true
  }

  private func note(_ command: Command, _ arguments: borrowing Arguments) {
    lastCommand = command
    if command.subcommands.isEmpty { return }
    lastWord = arguments.count > 1 ? String(arguments.string(1).prefix(32)).lowercased() : ""
  }

  /// Starts a command whose keys have the names under which they are kept; false when it must wait.
  private func start(
    _ command: Command, _ arguments: borrowing Arguments, _ request: RawSpan
  ) -> Bool {
    if transaction.isQueueing, !node.commands.isImmediate(command) {
      guard !command.flags.contains(.script) || !waitsForScript(arguments) else { return false }
      queue(command, arguments, request)
    } else if command.scope == .server {
      if node.siblings != nil, node.concernsNode(command, arguments) {
        answerForNode(request)
      } else {
        guard node.commands.run(command, arguments, for: self) else { return false }
      }
    } else {
      guard route(command, arguments) else { return false }
    }
    if session.tracking != nil { track(command, arguments) }
    return true
  }

  /// A command was begun: decides whether the next one is answered.
  private func countUnanswered() {
    if session.unansweredCount < .max { session.unansweredCount -= 1 }
    replies.isSilent = session.unansweredCount > 0
  }

  /// Whether the command at hand waits, perhaps, for what other clients do.
  private var isPopping: Bool {
    if case .pop = awaited { true } else { false }
  }

  private var isPaused: Bool {
    if case .none = pause { false } else { true }
  }

  /// Whether the command at hand is left unparsed until this node knows what others do: once, unless it knows what
  /// the command needs.
  ///
  /// - Parameter refresh: asks the others, and calls back in a later turn.
  func waitsForNews(unless hasIt: Bool, _ refresh: (@escaping () -> Void) -> Void) -> Bool {
    let hasAsked = hasNews
    hasNews = false
    if hasIt || hasAsked { return false }
    pauseReading(.news)
    refresh { [weak self] in
      self?.hasNews = true
      self?.resumeIfPossible()
    }
    return true
  }

  /// Whether the client waits for the end of CLIENT PAUSE.
  var isSuspended: Bool {
    if case .suspended = pause { true } else { false }
  }

  /// Stops reading while too much is owed.
  private func mayStart(_ unparsed: Int) -> Bool {
    guard case .none = pause else {
      isHoldingInput = true
      if unparsed > Self.unparsedMax { reactor.pauseReading(connection) }
      return false
    }
    if window.isOpen(load, usual: crowd.usualReply), !crowd.holds(back: self) {
      return true
    }
    pauseReading(.window)
    watchReader()
    return false
  }

  private var load: ReplyWindow.Load {
    ReplyWindow.Load(
      owed: replies.count, parkedBytes: replies.parkedBytes + messageBytes,
      queuedBytes: reactor.queuedBytes(connection))
  }

  /// Leaves the request at hand, and those behind it, unparsed.
  func pauseReading(_ reason: Pause) {
    pause = reason
    isHoldingInput = true
    // During CLIENT PAUSE, which may last long, the end of the connection must be noticed. The node's own holds are
    // short, and must not drop the commands of a client that has only closed its sending side.
    if !isSuspended || node.suspension == nil { reactor.pauseReading(connection) }
  }

  /// Starts nothing behind the command at hand until it is answered.
  func wait(for command: Awaited) {
    awaited = command
    pause = .awaited
    // While a pop waits, which may be for ever, the end of the connection must be noticed.
    if case .pop = command { return }
    reactor.pauseReading(connection)
  }

  /// Takes the place of a reply to which others than shards contribute, and starts nothing behind it until
  /// `finish`.
  func waitForOthers() -> UInt64 {
    let sequence = replies.expect(duty(of: 0, isWrite: false, byteCount: 0))
    wait(for: .others(sequence: sequence))
    return sequence
  }

  /// Answers the awaited command, unless the client is gone, or was ended from outside, meanwhile.
  func finish(_ sequence: UInt64, _ write: (Client, inout Reply) -> Void) {
    guard awaited?.sequence == sequence, node.clients[connection] === self else { return }
    awaited = nil
    let answer = node.compose { write(self, &$0) }
    fulfil(sequence, answer.rawSpan)
    resumeIfPossible()
    closeIfDone()
  }

  /// Goes on with what was left unparsed, when the reason to wait is gone.
  func resumeIfPossible() {
    switch pause {
    case .none: return
    case .window:
      guard window.mayReopen(load, usual: crowd.usualReply), !crowd.holds(back: self)
      else { return watchReader() }
    case .order(let group, let kind):
      guard order.passage(for: group, kind) != .hold else { return }
    case .replies:
      guard replies.isEmpty else { return }
    case .news:
      guard hasNews else { return }
    case .awaited:
      guard awaited == nil else { return }
      // What came while a pop waited is only offered again to who stopped reading.
      reactor.pauseReading(connection)
    case .suspended:
      guard node.suspended == nil else { return }
      reactor.pauseReading(connection)
    }
    pause = .none
    reactor.resumeReading(connection)
  }

  // MARK: - Replies

  /// Appends a reply that is known now, behind everything owed.
  func answer(_ write: (inout Reply) -> Void) {
    let reply = node.compose(write)
    if RESPReader.isError(reply.rawSpan) { note(error: reply.rawSpan, of: lastCommand?.code) }
    if replies.isSilent { return }
    replies.append(reply.rawSpan) { reactor.send(connection, copying: $0) }
  }

  /// Takes in what a group answered to a command, or to a part of one.
  func completed(_ ticket: Ticket, _ outcome: Outcome, _ reply: RawSpan) {
    take(ticket, outcome, reply)
    if outcome == .notDone(.noLeader), port == .plain, !node.isServing {
      // Who knows one server looks for another only when its connection ends.
      end()
    }
    settle()
  }

  /// Goes on, or ends, after answers were taken in.
  func settle() {
    resumeIfPossible()
    closeIfDone()
  }

  /// As `completed`, to be followed by `settle`.
  func take(_ ticket: Ticket, _ outcome: Outcome, _ reply: RawSpan) {
    switch replies.expectation(of: ticket.sequence) {
    case .nothing: preconditionFailure("a command is completed once")
    case .one(let duty):
      ended(duty)
      if case .pop(let pop) = awaited, pop.sequence == ticket.sequence {
        return tried(pop, outcome, reply)
      }
      node.times.value.answered(duty, at: reactor.now)
      if outcome != .done {
        if case .watch = awaited { transaction.missWatch() }
        if awaited?.sequence == ticket.sequence { awaited = nil }
        node.statistics.note(outcome)
        let refusal = node.compose { Refusals.append(outcome, to: &$0) }
        fulfil(ticket.sequence, refusal.rawSpan)
      } else if let awaited, awaited.sequence == ticket.sequence {
        self.awaited = nil
        finish(awaited, reply)
      } else {
        fulfil(ticket.sequence, reply)
      }
    case .parts(let gather):
      let duty = gather.parts[ticket.part].duty
      ended(duty)
      guard gather.receive(part: ticket.part, outcome, reply) else { break }
      node.times.value.answered(duty, at: reactor.now)
      node.statistics.note(gather.outcome)
      let whole = node.compose { gather.finish(into: &$0) }
      fulfil(ticket.sequence, whole.rawSpan)
    }
  }

  /// What a group is to answer to the command at hand.
  func duty(of group: UInt32, isWrite: Bool, byteCount: Int) -> ReplyQueue.Duty {
    ReplyQueue.Duty(
      group: group, isWrite: isWrite, command: lastCommand!.code, byteCount: byteCount,
      startedAt: reactor.now.nanoseconds)
  }

  func began(_ duty: ReplyQueue.Duty) {
    order.began(duty)
    window.began(duty)
    node.crowd.began()
    node.rebalancer?.demand?.note(duty.group, isBound: port == .plain)
    dutyCount += 1
  }

  private func ended(_ duty: ReplyQueue.Duty) {
    order.ended(duty)
    window.ended(duty)
    node.crowd.ended()
    dutyCount -= 1
  }

  /// The connection is gone: what groups still answer finds nobody, and what it published waits for no answer.
  func stopOwing() {
    for message in messages { _ = node.publish(message) }
    node.crowd.ended(dutyCount)
    dutyCount = 0
  }

  func fulfil(_ sequence: UInt64, _ reply: RawSpan) {
    if RESPReader.isError(reply) { note(error: reply, of: replies.command(of: sequence)) }
    window.answered(reply.byteCount)
    crowd.answered(reply.byteCount)
    replies.fulfil(sequence, reply) { reactor.send(connection, copying: $0) }
    if messageBytes > 0 { publishNext() }
  }

  /// Publishes a message when all is answered that came before it.
  func publishLater(_ message: PublishedMessage) {
    messages.append(message)
    messageBytes += message.byteCount
    replies.expectMessage()
  }

  private func publishNext() {
    isPublishing = true
    defer { isPublishing = false }
    while let sequence = replies.nextMessage {
      let message = messages.removeFirst()
      messageBytes -= message.byteCount
      let answer = node.compose { $0.appendInteger(Int64(node.publish(message))) }
      replies.fulfil(sequence, answer.rawSpan) { reactor.send(connection, copying: $0) }
    }
  }

  // MARK: - End

  /// Reads nothing more; closes when everything owed is answered.
  ///
  /// - Parameter isAnswering: true when it is this client's own command that ends it, whose reply is
  ///   still to come.
  func end(isAnswering: Bool = false) {
    isEnding = true
    if case .pop(let pop) = awaited {
      if pop.isTrying {
        // What it finds is the client's.
        pop.ending = pop.ending ?? .timeout
        return
      }
      // As Redis does: workers come again when a connection ends, and take an error for their own.
      return reactor.close(connection, flush: reactor.queuedBytes(connection) > 0)
    }
    if !isAnswering { closeIfDone() }
  }

  /// The client sends nothing more, and is owed what it asked for.
  func inputEnded() -> InputEnd {
    hasInputEnded = true
    // Whether the client only has nothing more to say, or is gone, looks the same; what it would pop
    // must not be lost.
    if case .pop = awaited { return .close }
    // As Redis does: who has given up waiting, and may have asked elsewhere, does not want it done late.
    if isSuspended, node.suspension != nil { isEnding = true }
    return isDone ? .close : .keepSending
  }

  /// True when nothing more will be started and nothing is owed.
  private var isDone: Bool {
    replies.isEmpty && (isEnding || (hasInputEnded && !isHoldingInput))
  }

  func closeIfDone() {
    guard isDone else { return }
    // A flushing close waits for the client to close as well; without need when it has all it is owed.
    reactor.close(connection, flush: reactor.queuedBytes(connection) > 0)
  }
}
