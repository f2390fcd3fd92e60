import CycladesReplication
import CycladesReplicated
import CycladesState
import CycladesTransport

/// Wakes the watchers of a process when their actors may have changed. It has one session and one long
/// poll for each group, however many watchers there are.
final class WatchHub: Sendable {
  /// A watched actor. Unchecked: it is used under the hub's lock.
  fileprivate final class Entry: @unchecked Sendable {
    var group = 0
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

  private struct Group {
    var entries: [ExactString: Entry] = [:]
    var session: UInt64?
    /// What the leader has yet to be told.
    var added = Set<ExactString>(), removed = Set<ExactString>()
    var updateNumber: UInt64 = 0
    var isUpdating = false

    mutating func beginUpdating() -> Bool { !exchange(&isUpdating, with: true) }

    mutating func add(_ entry: Entry, _ path: ExactString) {
      entries[path] = entry
      removed.remove(path)
      added.insert(path)
    }

    mutating func remove(_ path: ExactString) {
      entries[path] = nil
      added.remove(path)
      removed.insert(path)
    }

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
    var groups: [Int: Group] = [:]
    /// `nil` before the first watch.
    var layout: ShardLayout?
    var lastSubscription: UInt64 = 0

    /// Moves the watches to their groups in another layout, and returns the groups that need an updater.
    mutating func adopt(_ new: ShardLayout) -> [Int] {
      guard exchange(&layout, with: new) != new else { return [] }
      var touched = Set<Int>()
      for (old, own) in groups {
        for (path, entry) in own.entries {
          entry.group = new.group(of: ActorAddress(path: path))
          guard entry.group != old else { continue }
          groups[old]?.remove(path)
          groups[entry.group, default: Group()].add(entry, path)
          touched.formUnion([old, entry.group])
        }
      }
      return touched.sorted().filter { groups[$0]!.beginUpdating() }
    }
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

  private func with<Value>(_ group: Int, _ body: (inout Group) -> Value) -> Value {
    state.withLock { body(&$0.groups[group, default: Group()]) }
  }

  private func add(_ actor: ActorAddress, _ cluster: ActorCluster) -> (Entry, UInt64) {
    let path = actor.path
    let (entry, number, updated): (Entry, UInt64, Int?) = state.withLock { state in
      state.lastSubscription += 1
      state.layout = state.layout ?? cluster.layout
      let group = state.layout!.group(of: actor)
      let entry = state.groups[group]?.entries[path] ?? Entry()
      entry.watcherCount += 1
      guard entry.watcherCount == 1 else { return (entry, state.lastSubscription, nil) }
      entry.group = group
      state.groups[group, default: Group()].add(entry, path)
      return (entry, state.lastSubscription, state.groups[group]!.beginUpdating() ? group : nil)
    }
    if let updated { cluster.tasks.start { await self.update(updated, cluster) } }
    return (entry, number)
  }

  private func remove(_ entry: Entry, _ actor: ActorAddress, _ cluster: ActorCluster) {
    let path = actor.path
    let updated: Int? = state.withLock { state in
      entry.watcherCount -= 1
      guard entry.watcherCount == 0, state.groups[entry.group]?.entries[path] === entry else {
        return nil
      }
      state.groups[entry.group]?.remove(path)
      return state.groups[entry.group]!.beginUpdating() ? entry.group : nil
    }
    if let updated { cluster.tasks.start { await self.update(updated, cluster) } }
  }

  /// Tells the leader of new and ended watches, one request at a time.
  private func update(_ group: Int, _ cluster: ActorCluster) async {
    while case .update(let session, let number, let added, let removed)? = nextUpdate(of: group) {
      let request = WatchRequest.update(
        session: session, number: number, added: added, removed: removed)
      guard let reply = await ask(request, of: group, cluster) else { continue }
      if let count = reply.groupCount {
        let layout = ShardLayout(shardCount: cluster.options.shards, groupCount: max(1, count))
        for other in state.withLock({ $0.adopt(layout) }) {
          cluster.tasks.start { await self.update(other, cluster) }
        }
        // The leader's node may be the one that is behind.
        await cluster.tasks.sleep(Self.retryDelay)
      }
      let waiters: [Resumption<Void>] = with(group) { own in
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
        cluster.tasks.start { await self.poll(id, of: group, cluster) }
      }
    }
  }

  private func nextUpdate(of group: Int) -> WatchRequest? {
    with(group) { own in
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

  private func poll(_ session: UInt64, of group: Int, _ cluster: ActorCluster) async {
    var acknowledged: UInt64 = 0
    while let reply = await ask(
      .poll(session: session, acknowledged: acknowledged), of: group, cluster)
    {
      acknowledged = reply.number
      let (waiters, goesOn, updates): ([Resumption<Void>], Bool, Bool) = with(group) { own in
        guard own.session == session else { return ([], false, false) }
        guard reply.session != nil, !own.entries.isEmpty else {
          own.forgetSession()
          return ([], false, own.beginUpdating())
        }
        return (own.advance(reply.changed), true, false)
      }
      for waiter in waiters { waiter.resume(()) }
      if updates { await update(group, cluster) }
      if !goesOn { return }
    }
  }

  /// Tries until a leader answers. `nil` if none ever will, which has ended the group's watches.
  private func ask(_ request: WatchRequest, of group: Int, _ cluster: ActorCluster) async
    -> WatchReply?
  {
    // A group always holds the shard with its ID.
    let call = Request(actor: .shard(group), invocation: request.invocation)
    while true {
      do {
        let reply =
          cluster.client == nil
          ? try await cluster.runtime(of: group).ask(call, of: UInt32(group)).get(call.actor)
          : try await cluster.submit(call, to: group)
        return try reply.decoded(droppingUnknownFields: true) as WatchReply
      } catch {
        guard let error = cluster.lastingError(for: error, of: call.actor) else {
          await cluster.tasks.sleep(Self.retryDelay)
          continue
        }
        fail(group, error as? ActorError ?? ActorError(.coding, call.actor, .notDone, "\(error)"))
        return nil
      }
    }
  }

  private func fail(_ group: Int, _ failure: ActorError) {
    let waiters = with(group) { own in
      let entries = exchange(&own.entries, with: [:]).sorted { $0.key < $1.key }.map(\.value)
      own.forgetSession()
      for entry in entries { entry.failure = failure }
      return entries.flatMap { $0.takeWaiters() }
    }
    for waiter in waiters { waiter.resume(()) }
  }
}

extension ShardLayout {
  fileprivate func group(of actor: ActorAddress) -> Int {
    Int(group(of: UInt32(actor.key.shard(among: shardCount))))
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
