import CycladesReplication
import CycladesStore
import CycladesTransport

/// The pops of a node's clients that wait, by key, those that wait longest first.
///
/// The order holds among the clients of one reactor. Between reactors, of one node or of several, whoever's
/// try is decided first gets the element.
struct BlockedPops {
  private struct Key: Hashable {
    var group: UInt32
    var bytes: [UInt8]
  }

  /// Who waits for a list is not in the way of who waits for a sorted set, nor the other way round.
  private struct Queue: Hashable {
    var key: Key
    var kind: Command.Group
  }

  private static let kinds: [Command.Group] = [.list, .sortedSet, .stream]

  private var queues: [Queue: WaitQueue] = [:]
  private var lastNumber: UInt64 = 0
  /// Other reactors with clients that wait for keys of this one's shards.
  private var watchers: [Key: Set<Int>] = [:]
  /// Pops and watched keys, per group.
  private(set) var groups: [UInt32: Int] = [:]
  /// Which copy of a shard knows that somebody waits; another takes its place after a snapshot.
  var replicas: [UInt32: ObjectIdentifier] = [:]
  /// Pops under way whose client has left, or was told that their outcome is unknown.
  private var orphans: [RequestContext: BlockedPop] = [:]
  /// Pops whose elements are being put back.
  var restoringCount = 0
  private(set) var count = 0
  /// Keys that lost their last waiter, which a shard has not been told yet.
  private var forgotten: Set<Key> = []
  /// True while a look at the shards is due.
  var isRetryDue = false

  /// Whether something was popped, or may have been, for nobody.
  var hasElementsToRestore: Bool { !orphans.isEmpty || restoringCount > 0 }

  /// Whether there is nobody to look at the shards for.
  var isEmpty: Bool { groups.isEmpty }

  /// Whether anybody waits for what a command pops from a key.
  func hasWaiters(_ group: UInt32, _ key: [UInt8], like command: Command) -> Bool {
    queues[Queue(key: Key(group: group, bytes: key), kind: command.group)] != nil
  }

  mutating func add(_ pop: BlockedPop) {
    count += 1
    lastNumber += 1
    pop.number = lastNumber
    groups[pop.pending.group, default: 0] += 1
    for key in Set(pop.keys) {
      let key = Key(group: pop.pending.group, bytes: key)
      queues[Queue(key: key, kind: pop.command.group), default: WaitQueue()].append(pop)
    }
  }

  /// Takes a pop off its queues.
  mutating func remove(_ pop: BlockedPop) {
    count -= 1
    leave(pop.pending.group)
    for bytes in Set(pop.keys) {
      let key = Key(group: pop.pending.group, bytes: bytes)
      let queue = Queue(key: key, kind: pop.command.group)
      queues[queue]?.remove(pop)
      guard queues[queue]?.count == 0 else { continue }
      queues[queue] = nil
      forgotten.insert(key)
    }
  }

  private mutating func leave(_ group: UInt32) {
    groups[group]! -= 1
    guard groups[group] == 0 else { return }
    groups[group] = nil
    replicas[group] = nil
  }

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
      forgotten.insert(key)
    }
    leave(group)
  }

  /// The other reactors whose clients wait for a key.
  func watchers(_ group: UInt32, _ key: [UInt8]) -> Set<Int> {
    watchers.isEmpty ? [] : watchers[Key(group: group, bytes: key)] ?? []
  }

  /// The keys that nobody waits for any more.
  mutating func takeForgotten() -> [(group: UInt32, key: [UInt8])] {
    if forgotten.isEmpty { return [] }
    defer { forgotten = [] }
    return forgotten.filter { firsts(of: $0).isEmpty && watchers[$0] == nil }.map {
      ($0.group, $0.bytes)
    }
  }

  /// Whose turn it is when there is something under a key, whatever it is: nobody takes it from who reads a
  /// stream, so it is everybody's.
  func next(_ group: UInt32, _ key: [UInt8]) -> [BlockedPop] {
    firsts(of: Key(group: group, bytes: key))
  }

  private func firsts(of key: Key) -> [BlockedPop] {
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

  /// The keys of a group that somebody waits for.
  func keys(of group: UInt32) -> [[UInt8]] {
    Set(queues.keys.map(\.key)).union(watchers.keys).filter { $0.group == group }.map(\.bytes)
  }

  mutating func orphan(_ pop: BlockedPop) { orphans[pop.context] = pop }

  mutating func takeOrphan(_ context: RequestContext) -> BlockedPop? {
    orphans.isEmpty ? nil : orphans.removeValue(forKey: context)
  }
}
