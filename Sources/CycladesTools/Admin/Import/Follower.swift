import CycladesReplication
import CycladesClient
import CycladesStore
import Synchronization

/// Applies the changes of one server to the cluster, in their order.
final class Follower {
  /// The cluster has every change that the server had at this time.
  private(set) var caughtUpAt: ContinuousClock.Instant?
  private(set) var changeCount = 0

  private let backlog: ChangeBacklog
  /// A second connection, for polling the server's replication offset.
  private let server: RedisServer
  private let valueBytesMax: Int
  private var dialogue: ServerDialogue
  private var parser = ReplyParser()
  private var changes: ServerChanges
  /// The replication offset up to which changes are applied.
  private var offset: Int
  /// The server's replication offset at a recent time.
  private var goal: (offset: Int, time: ContinuousClock.Instant)?

  init(
    _ backlog: ChangeBacklog, of server: RedisServer, from offset: Int, _ changes: ServerChanges,
    into dialogue: consuming ServerDialogue, valueBytesMax: Int
  ) {
    self.backlog = backlog
    self.server = server
    self.offset = offset
    self.changes = changes
    self.dialogue = dialogue
    self.valueBytesMax = valueBytesMax
  }

  /// The server's current replication offset.
  static func replicationOffset(of server: RedisServer) async throws -> Int {
    guard let text = try await server.info("replication")?["master_repl_offset"],
      let offset = Int(text)
    else {
      throw CommandFailure(
        "cannot follow \(server.name): it refused INFO replication. Allow that command")
    }
    return offset
  }

  /// Applies the changes that have arrived; returns whether there were any.
  func step() async throws -> Bool {
    let bytes = try backlog.take()
    let commands = try parser.take(bytes.rawSpan).compactMap { item -> [[UInt8]]? in
      guard case .reply(let reply) = item else { return nil }
      return reply.array?.compactMap(\.bytes)
    }
    try await apply(try changes.requests(commands).map { SuspendedTTLs.suspending($0) })
    offset += bytes.count
    if goal == nil, caughtUpAt.map({ $0.duration(to: .now) > .milliseconds(100) }) ?? true {
      let time = ContinuousClock.now
      goal = (try await Self.replicationOffset(of: server), time)
    }
    if let reached = goal, offset >= reached.offset { (caughtUpAt, goal) = (reached.time, nil) }
    return !bytes.isEmpty
  }

  private func apply(_ requests: [[[UInt8]]]) async throws {
    if requests.isEmpty { return }
    // The cluster would close the connection without naming the command.
    if let words = requests.first(where: { $0.contains { $0.count > valueBytesMax } }) {
      throw ServerChanges.refusal(
        words, "a value is larger than the cluster's --max-value of \(valueBytesMax.grouped) bytes")
    }
    let results = try await dialogue.askAll(requests, within: .seconds(60))
    for (request, result) in zip(requests, results) {
      if case .failure(let error) = result { throw ServerChanges.refusal(request, "\(error)") }
    }
    changeCount += requests.count
  }

  /// Follows until the user interrupts and the cluster has every change made up to that moment.
  ///
  /// - Returns: the number of changes.
  static func run(_ followers: [Follower], _ terminal: Terminal) async throws -> Int {
    let interruption = Interruption()
    while true {
      var isIdle = true
      for follower in followers where try await follower.step() { isIdle = false }
      let times = followers.compactMap(\.caughtUpAt)
      let caughtUpAt = times.count == followers.count ? times.min() : nil
      let count = followers.reduce(0) { $0 + $1.changeCount }
      let isCaughtUp = caughtUpAt.map { $0.duration(to: .now) < .seconds(1) } ?? false
      terminal.progress(
        nil,
        "\(isCaughtUp ? "level" : "following"), \(count.grouped) changes so "
          + "far\(isCaughtUp ? " (caught up)" : "")")
      if let caughtUpAt, let stop = interruption.time, stop <= caughtUpAt { return count }
      if isIdle { try await Task.sleep(for: .milliseconds(10)) }
    }
  }
}

/// Records when the user interrupted the command.
private final class Interruption: Sendable {
  private let since = Mutex<ContinuousClock.Instant?>(nil)

  init() {
    onInterruption { [self] _ in since.withLock { $0 = .now } }
  }

  var time: ContinuousClock.Instant? { since.withLock { $0 } }
}
