import CycladesPlanted
import CycladesState
import CycladesTransport

/// Tells watching processes which actors of a group have changed, while none of its shards changes its epoch.
///
/// Nothing of it is logged. A process whose session is unknown begins another, and reads everything again.
final class WatchSessions {
  private final class Session {
    let id: UInt64
    var updateNumber: UInt64 = 0
    var paths = Set<ExactString>()
    /// What no reply has had yet.
    var changed = Set<ExactString>()
    /// The last reply, which is repeated until a poll acknowledges it.
    var sent: WatchReply
    var poll: (since: Instant, gate: OutputGate, answer: (SmallBytes?) -> Void)?
    var usedAt: Instant

    init(id: UInt64, at now: Instant) {
      self.id = id
      sent = WatchReply(session: id)
      usedAt = now
    }
  }

  private let group: UInt32
  private let runtime: ActorRuntime
  private var sessions: [Session] = []
  private var watchers: [ActorAddress: [Session]] = [:]
  private var hasChanges = false

  /// Below the time after which a caller asks whether its call is lost.
  private static let pollTimeout = Duration.milliseconds(750)
  private static let lifetime = Duration.seconds(15)
  private static let changesPerReplyMax = 1024

  init(of group: UInt32, _ runtime: ActorRuntime) {
    self.group = group
    self.runtime = runtime
  }

  /// The polls that wait.
  var pollCount: Int { sessions.count { $0.poll != nil } }

  /// - Parameter gate: That of the shard to which the request has come.
  func serve(_ request: WatchRequest, _ gate: OutputGate, _ answer: @escaping (SmallBytes?) -> Void)
  {
    func use(_ id: UInt64) -> Session? {
      let session = sessions.first { $0.id == id }
      session?.usedAt = runtime.reactor.now
      if session == nil { answer(try? SmallBytes(encoding: WatchReply())) }
      return session
    }
    switch request {
    case .update(let id, let number, let added, let removed):
      let (shards, layout) = (
        Set(added.map { runtime.shard(of: ActorAddress(path: $0)) }), runtime.layout.current
      )
      guard shards.allSatisfy({ layout.group(of: $0) == group }) else {
        return answer(try? SmallBytes(encoding: WatchReply(groupCount: layout.groupCount)))
      }
      let unclaimed = shards.filter { runtime.leader(of: $0) == nil }
      for shard in unclaimed.sorted() { runtime.term(of: shard)?.claimForWatch() }
      guard unclaimed.isEmpty else { return answer(nil) }
      guard let session = id == nil ? begin() : use(id!) else { return }
      if number > session.updateNumber {
        session.updateNumber = number
        for path in removed where session.paths.remove(path) != nil { forget(path, of: session) }
        for path in added where session.paths.insert(path).inserted {
          watchers[ActorAddress(path: path), default: []].append(session)
        }
      }
      answer(try? SmallBytes(encoding: WatchReply(session: session.id)))
    case .poll(let id, let acknowledged):
      guard let session = use(id) else { return }
      if acknowledged == session.sent.number { session.sent.changed = [] }
      reply(to: session)
      session.poll = (runtime.reactor.now, gate, answer)
      if !session.sent.changed.isEmpty || !session.changed.isEmpty { reply(to: session) }
    }
  }

  private func begin() -> Session {
    // All IDs have the same encoded size.
    let session = Session(id: runtime.reactor.random() | 1 << 63, at: runtime.reactor.now)
    sessions.append(session)
    return session
  }

  private func forget(_ path: ExactString, of session: Session) {
    let actor = ActorAddress(path: path)
    watchers[actor]?.removeAll { $0 === session }
    if watchers[actor]?.isEmpty == true { watchers[actor] = nil }
  }

  private func reply(to session: Session) {
    guard let poll = session.poll.take() else { return }
    if session.sent.changed.isEmpty, !session.changed.isEmpty {
      session.sent.number += 1
      session.sent.changed = Array(session.changed.sorted().prefix(Self.changesPerReplyMax))
      session.changed.subtract(session.sent.changed)
    }
    poll.answer(try? SmallBytes(encoding: session.sent))
  }

  /// Call it when a change has committed.
  @inline(__always) func noteChange(of activation: Activation) {
    guard !sessions.isEmpty, let found = watchers[activation.actor] else { return }
    let path = activation.actor.path
    for session in found where session.poll != nil || !planted("lostWakeUp") {
      session.changed.insert(path)
    }
    hasChanges = true
  }

  func reportChanges() {
    guard exchange(&hasChanges, with: false) else { return }
    for session in sessions where !session.changed.isEmpty { reply(to: session) }
  }

  func tick() {
    if sessions.isEmpty { return }
    let now = runtime.reactor.now
    for session in sessions where now - session.usedAt > Self.lifetime {
      session.poll.take()?.answer(nil)
      for path in session.paths { forget(path, of: session) }
    }
    sessions.removeAll { now - $0.usedAt > Self.lifetime }
    for session in sessions {
      guard let poll = session.poll, now - poll.since >= Self.pollTimeout else { continue }
      session.poll?.since = now
      // A deposed leader hears of no change, so it must not say that there is none.
      poll.gate.hold { [self] in if $0 { reply(to: session) } }
    }
  }

  /// Ends all sessions, because they could miss a change of a shard.
  func stop() {
    watchers = [:]
    for session in exchange(&sessions, with: []) { session.poll.take()?.answer(nil) }
  }
}
