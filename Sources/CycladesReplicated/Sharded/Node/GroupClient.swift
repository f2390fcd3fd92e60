import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport

/// Submits commands and queries to any group, and calls a closure with each outcome.
///
/// Completions run inside the host's callbacks, so they must not change a group's members or read
/// its machine. Those of `change`, `readMap` and `survey` run later, and may.
final class GroupClient {
  typealias Completion = (Result<[UInt8], ReplicationError>) -> Void

  let host: ReplicaHost
  let settings: ShardSettings
  let layout: KnownLayout
  /// `nil` on a node with one reactor.
  let siblings: SiblingLink?
  private let pending = Guarded(CompletionSlots())
  /// Kept for its capacity. A completion that keeps its reply makes the next one a copy.
  private var reply = Reply()
  /// Holds a request to a shard while it is submitted; kept for its capacity.
  private var prefixed = Reply()
  private let mapCoder = CommandCoder<ShardMap>()

  /// The `b` of this client's contexts, which tells them from those of `PendingCalls`.
  static let tag = UInt64.max
  private static let reusedBytesMax = 1024

  init(
    _ host: ReplicaHost, _ settings: ShardSettings, _ layout: KnownLayout, siblings: SiblingLink?
  ) {
    self.layout = layout
    self.siblings = siblings
    self.host = host
    self.settings = settings
  }

  // MARK: Bytes

  func write(_ command: [UInt8], to group: UInt32, _ completion: @escaping Completion) {
    if let siblings, !siblings.share.has(group) {
      return siblings.forward(to: group, completion) { $0.write(command, to: group, $1) }
    }
    if let context = register(completion) { host.write(group, context, command.rawSpan) }
  }

  /// Writes to the group that holds a shard.
  func write(_ command: [UInt8], toShard shard: UInt32, _ completion: @escaping Completion) {
    guard settings.sharesGroups else { return write(command, to: shard, completion) }
    ShardPrefix.append(shard, to: &prefixed)
    prefixed.append(contentsOf: command)
    write(prefixed.bytes, to: layout.group(of: shard), completion)
    prefixed.removeAll()
  }

  /// Asks the group's leader.
  func ask(
    _ kind: GroupQuery, _ body: [UInt8] = [], of group: UInt32, _ completion: @escaping Completion
  ) {
    if let siblings, !siblings.share.has(group) {
      return siblings.forward(to: group, completion) { $0.ask(kind, body, of: group, $1) }
    }
    guard let context = register({ completion($0.flatMap(GroupQuery.answer)) }) else { return }
    let query = [kind.rawValue] + body
    host.read(group, context, query.rawSpan)
  }

  /// Waits until this node's replica of a shard may answer a linearizable read. `completion` may read its machine.
  func confirmLocalRead(of shard: UInt32, _ completion: @escaping Completion) {
    guard let context = register(completion) else { return }
    if settings.sharesGroups { ShardPrefix.append(shard, to: &prefixed) }
    do {
      let query = prefixed.bytes
      host.readHere(layout.group(of: shard), context, query.rawSpan)
    }
    prefixed.removeAll()
  }

  private func register(_ completion: @escaping Completion) -> RequestContext? {
    if host.isStopping {
      // The host would never complete it.
      completion(.failure(.stopped(by: host.failure)))
      return nil
    }
    return RequestContext(a: UInt64(pending.value.insert(completion)), b: Self.tag)
  }

  func complete(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    let completion = pending.value.remove(Int(context.a))
    switch outcome {
    case .done where ShardPrefix.isRefusal(reply):
      completion(
        .failure(ReplicationError(.notDone, "not executed: the shard is in another group now")))
    case .done where reply.isEmpty || reply.byteCount > Self.reusedBytesMax:
      completion(.success([UInt8](copying: reply)))
    case .done:
      self.reply.removeAll()
      self.reply.append(reply)
      let bytes = self.reply.bytes
      completion(.success(bytes))
    case .notDone(let refusal):
      completion(.failure(ReplicationError(.notDone, "not executed: \(refusal.explanation)")))
    case .unknown:
      let message = "no reply before the timeout or shutdown: it may or may not be executed"
      completion(.failure(ReplicationError(.unknown, message)))
    }
  }

  // MARK: The map and the groups' reports

  /// Changes the map. A command that the map refuses is `notDone`.
  func change(
    _ command: ShardMap.Command, _ done: @escaping (ReplicationError?) -> Void = { _ in }
  ) {
    // The commands consist of numbers and strings, which always encode.
    write(try! mapCoder.encode(command), to: settings.mapGroup) { [self] result in
      later {
        do {
          try self.mapCoder.output(from: result.get())
          done(nil)
        } catch let failure as ShardMap.Failure {
          done(ReplicationError(.notDone, failure.message))
        } catch {
          done(error as? ReplicationError ?? ReplicationError(.unknown, "\(error)"))
        }
      }
    }
  }

  /// Reads the map linearizably; `nil` if its group has no quorum.
  func readMap(_ done: @escaping (ShardMap?) -> Void) {
    ask(.state, of: settings.mapGroup) { [self] result in
      later { done(try? ShardMap.stateCodec.decode(result.get())) }
    }
  }

  /// Collects the reports of groups. Those whose leaders do not answer in time are missing.
  func survey(_ groups: [UInt32], _ done: @escaping ([UInt32: GroupReport]) -> Void) {
    var reports: [UInt32: GroupReport] = [:]
    var waiting = groups.count
    var done = Optional(done)
    let finish: () -> Void = { done.take()?(reports) }
    for group in groups {
      ask(.report, of: group) { [self] result in
        reports[group] = try? GroupReport.codec.decode(result.get())
        waiting -= 1
        if waiting == 0 { later(finish) }
      }
    }
    // Long enough for an election.
    let patience = 4 * host.configuration.timing.electionTimeout
    later(after: .nanoseconds(groups.isEmpty ? 0 : patience), finish)
  }

  /// Runs `body` from the event loop, unless the host has stopped by then.
  func later(after delay: Duration = .zero, _ body: @escaping () -> Void) {
    if host.isStopping { return }
    host.reactor.schedule(after: delay) { [host] in if !host.isStopping { body() } }
  }
}

/// The completions of pending requests, in slots that are reused.
private struct CompletionSlots {
  /// A closure that is itself an array's element is wrapped in another, which allocates.
  private struct Held {
    let completion: GroupClient.Completion
  }

  private var slots: [Held?] = []
  private var free: [Int] = []

  mutating func insert(_ completion: @escaping GroupClient.Completion) -> Int {
    let index = free.popLast() ?? slots.count
    if index == slots.count { slots.append(nil) }
    slots[index] = Held(completion: completion)
    return index
  }

  mutating func remove(_ index: Int) -> GroupClient.Completion {
    guard let held = slots[index].take() else { preconditionFailure("a request completed twice") }
    free.append(index)
    return held.completion
  }
}

extension ReplicaHost {
  /// This node and the peers that it can reach.
  var reachableNodes: Set<NodeID> {
    Set(peers.filter(\.isConnected).map(\.node)).union([configuration.node])
  }
}
