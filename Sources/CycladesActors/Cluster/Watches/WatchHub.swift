import CycladesReplication
import CycladesState
import CycladesTransport

/// Wakes the watchers of a process when their actors may have changed. It has one session and one long
/// poll for each shard, however many watchers there are.
final class WatchHub: Sendable {
  /// A watched actor. Unchecked: it is used under the hub's lock.
  fileprivate final class Entry: @unchecked Sendable {
    var watcherCount = 0
    /// Rises with each possible change. It is 0 until the leader knows of the watch.
    var version: UInt64 = 0
    var failure: ActorError?
    var waiters: [UInt64: Resumption<Void>] = [:]

    /// In order, so that a simulation repeats.
    func takeWaiters() -> [Resumption<Void>] {
      exchange(&waiters, with: [:]).sorted { $0.key < $1.key }.map(\.value)
    }
  }

  private struct Shard {
    var entries: [ExactString: Entry] = [:]
    var session: UInt64?
    /// What the leader has yet to be told.
    var added = Set<ExactString>(), removed = Set<ExactString>()
    var updateNumber: UInt64 = 0
    var isUpdating = false

    mutating func beginUpdating() -> Bool { !exchange(&isUpdating, with: true) }

    func advance(_ paths: [ExactString]) -> [Resumption<Void>] {
      paths.compactMap { entries[$0] }.flatMap { entry in
        entry.version += 1
        return entry.takeWaiters()
      }
    }

    mutating func forgetSession() {
      session = nil
      added = Set(entries.keys)
      removed = []
    }
  }

  private struct State {
    var shards: [Int: Shard] = [:]
    var lastSubscription: UInt64 = 0
  }

  /// One watcher's interest in an actor, which ends with it.
  final class Subscription: Sendable {
    private let cluster: ActorCluster
    private let actor: ActorAddress
    private let entry: Entry
    private let number: UInt64

    init(to actor: ActorAddress, in cluster: ActorCluster) {
      self.cluster = cluster
      self.actor = actor
      (entry, number) = cluster.watches.add(actor, cluster)
    }

    deinit { cluster.watches.remove(entry, actor, cluster) }

    /// Waits for a later version, or for the cancellation of the task.
    nonisolated(nonsending) func version(after known: UInt64) async throws(ActorError) -> UInt64 {
      let state = cluster.watches.state
      await withTaskCancellationHandler {
        await Resumption<Void>.wait { waiter in
          let isOver = state.withLock { _ in
            if entry.version > known || entry.failure != nil || Task.isCancelled { return true }
            entry.waiters[number] = waiter
            return false
          }
          if isOver { waiter.resume(()) }
        }
      } onCancel: {
        state.withLock { _ in entry.waiters.removeValue(forKey: number) }?.resume(())
      }
      let (version, failure) = state.withLock { _ in (entry.version, entry.failure) }
      if let failure { throw ActorError(failure.code, actor, .notDone, failure.message) }
      return version
    }
  }

  private let state = Lock(State())

  /// Also paces the reads after a failover, because each update wakes its watchers.
  private static let pathsPerUpdateMax = 256
  private static let retryDelay = Duration.milliseconds(50)

  private func with<Value>(_ shard: Int, _ body: (inout Shard) -> Value) -> Value {
    state.withLock { body(&$0.shards[shard, default: Shard()]) }
  }

  private func add(_ actor: ActorAddress, _ cluster: ActorCluster) -> (Entry, UInt64) {
    let (shard, path) = (actor.key.shard(among: cluster.options.shards), actor.path)
    let number = state.withLock { exchange(&$0.lastSubscription, with: $0.lastSubscription + 1) }
    let (entry, updates) = with(shard) { own in
      let entry = own.entries[path] ?? Entry()
      entry.watcherCount += 1
      guard own.entries.updateValue(entry, forKey: path) == nil else { return (entry, false) }
      own.removed.remove(path)
      own.added.insert(path)
      return (entry, own.beginUpdating())
    }
    if updates { cluster.tasks.start { await self.update(shard, cluster) } }
    return (entry, number)
  }

  private func remove(_ entry: Entry, _ actor: ActorAddress, _ cluster: ActorCluster) {
    let (shard, path) = (actor.key.shard(among: cluster.options.shards), actor.path)
    let updates = with(shard) { own in
      entry.watcherCount -= 1
      guard entry.watcherCount == 0, own.entries[path] === entry else { return false }
      own.entries[path] = nil
      own.added.remove(path)
      own.removed.insert(path)
      return own.beginUpdating()
    }
    if updates { cluster.tasks.start { await self.update(shard, cluster) } }
  }

  /// Tells the leader of new and ended watches, one request at a time.
  private func update(_ shard: Int, _ cluster: ActorCluster) async {
    while case .update(let session, let number, let added, let removed)? = nextUpdate(of: shard) {
      let request = WatchRequest.update(
        session: session, number: number, added: added, removed: removed)
      guard let reply = await ask(request, of: shard, cluster) else { continue }
      let waiters: [Resumption<Void>] = with(shard) { own in
        guard own.session == session else { return [] }
        guard let id = reply.session else {
          own.forgetSession()
          return []
        }
        own.session = id
        return own.advance(added)
      }
      for waiter in waiters { waiter.resume(()) }
      if session == nil, let id = reply.session {
        cluster.tasks.start { await self.poll(id, of: shard, cluster) }
      }
    }
  }

  private func nextUpdate(of shard: Int) -> WatchRequest? {
    with(shard) { own in
      if own.session == nil { own.removed = [] }
      own.isUpdating = !own.added.isEmpty || !own.removed.isEmpty
      guard own.isUpdating else { return nil }
      let added = Array(own.added.sorted().prefix(Self.pathsPerUpdateMax))
      let removed = Array(own.removed.sorted().prefix(Self.pathsPerUpdateMax))
      own.added.subtract(added)
      own.removed.subtract(removed)
      own.updateNumber += 1
      return .update(session: own.session, number: own.updateNumber, added: added, removed: removed)
    }
  }

  private func poll(_ session: UInt64, of shard: Int, _ cluster: ActorCluster) async {
    var acknowledged: UInt64 = 0
    while let reply = await ask(
      .poll(session: session, acknowledged: acknowledged), of: shard, cluster)
    {
      acknowledged = reply.number
      let (waiters, goesOn, updates): ([Resumption<Void>], Bool, Bool) = with(shard) { own in
        guard own.session == session else { return ([], false, false) }
        guard reply.session != nil, !own.entries.isEmpty else {
          own.forgetSession()
          return ([], false, own.beginUpdating())
        }
        return (own.advance(reply.changed), true, false)
      }
      for waiter in waiters { waiter.resume(()) }
      if updates { await update(shard, cluster) }
      if !goesOn { return }
    }
  }

  /// Tries until a leader answers. `nil` if none ever will, which has ended the shard's watches.
  private func ask(_ request: WatchRequest, of shard: Int, _ cluster: ActorCluster) async
    -> WatchReply?
  {
    let call = Request(actor: .shard(shard), invocation: request.invocation)
    while true {
      do {
        let reply =
          cluster.client == nil
          ? try await cluster.runtime(of: shard).ask(call, of: UInt32(shard)).get(call.actor)
          : try await cluster.submit(call, to: shard)
        return try reply.decoded(droppingUnknownFields: true) as WatchReply
      } catch {
        guard let error = cluster.lastingError(for: error, of: call.actor) else {
          await cluster.tasks.sleep(Self.retryDelay)
          continue
        }
        fail(shard, error as? ActorError ?? ActorError(.coding, call.actor, .notDone, "\(error)"))
        return nil
      }
    }
  }

  private func fail(_ shard: Int, _ failure: ActorError) {
    let waiters = with(shard) { own in
      let entries = exchange(&own.entries, with: [:]).sorted { $0.key < $1.key }.map(\.value)
      own.forgetSession()
      for entry in entries { entry.failure = failure }
      return entries.flatMap { $0.takeWaiters() }
    }
    for waiter in waiters { waiter.resume(()) }
  }
}

extension ActorCluster {
  /// The error with which a watch ends; `nil` if its request may succeed when it is only made again.
  func lastingError(for error: any Error, of actor: ActorAddress) -> (any Error)? {
    guard let code = (error as? ActorError)?.code, code == .timeout || code == .overloaded else {
      return error
    }
    guard client?.link.isOutdated == true else { return nil }
    return ActorError(
      .interrupted, actor, .notDone,
      "the cluster has another number of shards now; connect a new client")
  }
}
