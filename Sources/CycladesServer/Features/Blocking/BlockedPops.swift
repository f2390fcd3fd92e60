import CycladesReplication
import CycladesStore
import CycladesTransport

/// The blocked commands of a reactor's clients that watch this node's replicas, in FIFO queues by
/// key.
///
/// These are XREAD, which consumes nothing, and the commands that a shard does not queue because its
/// queues are full. Their order holds only within one reactor.
struct BlockedPops {
  private struct Key: Hashable {
    var group: UInt32
    var bytes: [UInt8]
  }

  /// Waiters for different types queue separately, so that they do not block each other.
  private struct Queue: Hashable {
    var key: Key
    var kind: Command.Group
  }

  private static let kinds: [Command.Group] = [.list, .sortedSet, .stream]

  private var queues: [Queue: WaitQueue] = [:]
  private var lastNumber: UInt64 = 0
  /// Other reactors with clients that wait for keys of this one's shards.
  private var watchers: [Key: Set<Int>] = [:]
  /// The number of pops and watched keys in each group.
  private(set) var groups: [UInt32: Int] = [:]
  /// The replica that knows of each group's waiters; installing a snapshot replaces it.
  var replicas: [UInt32: ObjectIdentifier] = [:]
  /// Pops in flight whose client has disconnected or was told UNKNOWNOUTCOME.
  private var orphans: [RequestContext: BlockedPop] = [:]
  /// The number of pops whose elements are being restored.
  var restoringCount = 0
  private(set) var count = 0
  /// Keys that have lost their last waiter but are still watched in their shard.
  private var unwatched: Set<Key> = []
  /// Whether a wake-up is scheduled.
  var isWakeUpScheduled = false

  /// Whether an element was, or may have been, popped for a client that is gone.
  var hasElementsToRestore: Bool { !orphans.isEmpty || restoringCount > 0 }

  /// Whether no key is waited for, on this reactor or another.
  var isEmpty: Bool { groups.isEmpty }

  /// Whether a key has waiters for the type that a command pops.
  func hasWaiters(_ group: UInt32, _ key: [UInt8], like command: Command) -> Bool {
    queues[Queue(key: Key(group: group, bytes: key), kind: command.group)] != nil
  }

  mutating func add(_ pop: BlockedPop) {
    count += 1
    lastNumber += 1
    pop.number = lastNumber
    for key in Set(zip(pop.groups, pop.keys).map(Key.init)) {
      groups[key.group, default: 0] += 1
      queues[Queue(key: key, kind: pop.command.group), default: WaitQueue()].append(pop)
    }
  }

  /// Takes a pop off its queues.
  mutating func remove(_ pop: BlockedPop) {
    count -= 1
    for key in Set(zip(pop.groups, pop.keys).map(Key.init)) {
      leave(key.group)
      let queue = Queue(key: key, kind: pop.command.group)
      queues[queue]?.remove(pop)
      guard queues[queue]?.count == 0 else { continue }
      queues[queue] = nil
      unwatched.insert(key)
    }
  }

  private mutating func leave(_ group: UInt32) {
    groups[group]! -= 1
    guard groups[group] == 0 else { return }
    groups[group] = nil
    replicas[group] = nil
  }

  /// Stands for ``SpreadPops`` among the watchers.
  static let spreadWatcher = -1

  /// Notes that clients of another reactor wait for a key.
  mutating func watch(_ group: UInt32, _ bytes: [UInt8], for reactor: Int) {
    if watchers[Key(group: group, bytes: bytes), default: []].insert(reactor).inserted {
      groups[group, default: 0] += 1
    }
  }

  /// Notes that no client of another reactor waits for a key any more.
  mutating func forget(_ group: UInt32, _ bytes: [UInt8], by reactor: Int) {
    let key = Key(group: group, bytes: bytes)
    guard watchers[key]?.remove(reactor) != nil else { return }
    if watchers[key]!.isEmpty {
      watchers[key] = nil
      unwatched.insert(key)
    }
    leave(group)
  }

  /// The other reactors whose clients wait for a key.
  func watchers(_ group: UInt32, _ key: [UInt8]) -> Set<Int> {
    watchers.isEmpty ? [] : watchers[Key(group: group, bytes: key)] ?? []
  }

  /// Removes and returns the keys that no longer have waiters.
  mutating func takeUnwatched() -> [(group: UInt32, key: [UInt8])] {
    if unwatched.isEmpty { return [] }
    defer { unwatched = [] }
    return unwatched.filter { nextWaiters(of: $0).isEmpty && watchers[$0] == nil }.map {
      ($0.group, $0.bytes)
    }
  }

  /// The pops to wake for a key: the first waiter of each type, and all stream readers, since a
  /// read removes nothing.
  func next(_ group: UInt32, _ key: [UInt8]) -> [BlockedPop] {
    nextWaiters(of: Key(group: group, bytes: key))
  }

  private func nextWaiters(of key: Key) -> [BlockedPop] {
    Self.kinds.flatMap { kind in
      guard let line = queues[Queue(key: key, kind: kind)] else { return [BlockedPop]() }
      return kind == .stream ? line.pops : [line.first].compactMap(\.self)
    }
  }

  /// The pops that wait in a group, each once for every key.
  func pops(in group: UInt32) -> [BlockedPop] {
    queues.filter { $0.key.key.group == group }.flatMap(\.value.pops)
      .sorted { $0.sequence < $1.sequence }
  }

  /// The keys of a group that have waiters.
  func keys(of group: UInt32) -> [[UInt8]] {
    Set(queues.keys.map(\.key)).union(watchers.keys).filter { $0.group == group }.map(\.bytes)
  }

  mutating func orphan(_ pop: BlockedPop) { orphans[pop.context] = pop }

  mutating func takeOrphan(_ context: RequestContext) -> BlockedPop? {
    orphans.isEmpty ? nil : orphans.removeValue(forKey: context)
  }
}
