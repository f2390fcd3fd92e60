import CycladesReplication
import CycladesStore
import CycladesTransport

/// A pop (BLPOP and its kin), or a reader of streams that waits, of one connection, from its first try to its
/// reply.
///
/// A shard never waits: it carries the pop out or answers null at once, as one entry of its log. The
/// waiting is done here, by the node that has the client, and each further try is a fresh entry. So a
/// shard holds nothing for a client, and a leader that goes away takes nobody's place in a queue along.
///
/// Nothing is popped for nobody, as far as a server can know it:
///  - At most one try is under way, and a timeout that comes meanwhile waits for its outcome: a client
///    is never told that it got nothing while it gets something.
///  - A client that closes, or ends its input, while it waits is taken off the queue at once.
///  - When it does so with a try under way, and the try succeeds, the elements are put back where they
///    were taken from (`undo`). Until that is decided others see them missing, as if they had been
///    popped and pushed. It keeps its place meanwhile: if the next in line popped before they are back,
///    and its client were gone as well, they would change places.
///  - The same when the client was told that the outcome is unknown.
///  - What remains is what TCP cannot tell: a reply on its way to a client that is already gone.
final class BlockedPop {
  /// Why a wait ends without an element.
  enum Ending { case timeout, error }

  let connection: ConnectionID
  let sequence: UInt64
  private(set) var duty: ReplyQueue.Duty
  let command: Command
  let keys: [[UInt8]]
  /// The command as it is tried.
  private(set) var packed: [UInt8]
  /// What is to be asked before the first try.
  var question: StreamEnds?
  /// The side from which a list is popped, or the end of a sorted set.
  let isFromLeft: Bool
  let version: RESPVersion
  /// Its place among all that wait, given when it joins them.
  fileprivate(set) var number: UInt64 = 0
  /// True while a try is under way, or what it popped for nobody is put back.
  var isTrying = false
  /// True once it has found nothing, or joined a queue in which others had.
  var hasWaited = false {
    didSet { if hasWaited { PackedCommand.noteWait(in: &packed) } }
  }
  /// True when a key was written to during a try, whose outcome may precede it.
  var isStale = false
  /// How the wait ends when the try under way finds nothing.
  var ending: Ending?
  var timer: Timer?

  init(
    connection: ConnectionID, sequence: UInt64, duty: ReplyQueue.Duty, command: Command,
    keys: [[UInt8]], packed: [UInt8], isFromLeft: Bool, version: RESPVersion
  ) {
    self.connection = connection
    self.sequence = sequence
    self.duty = duty
    self.command = command
    self.keys = keys
    self.packed = packed
    self.isFromLeft = isFromLeft
    self.version = version
  }

  var context: RequestContext { Ticket(sequence: sequence).context(of: connection) }

  /// Goes on with the command as it is to be tried, when what had to be asked is known: the wait began with
  /// the question.
  func begin(with packed: [UInt8]) {
    question = nil
    self.packed = packed
    hasWaited = true
  }

  /// Its keys went to another group.
  func move(to group: UInt32) { duty.group = group }

  /// The requests that put back what a try popped, in packed form; none when nothing was lost, since the
  /// command moves elements to where they can be found.
  func undo(_ reply: RawSpan) -> [[UInt8]] {
    var words = RESPReader.strings(reply)
    guard words.count >= 2 else { return [] }
    let name = words.removeFirst()
    let key = keys.first { KeyName.own($0) == name } ?? name
    switch command.name {
    case "blpop", "brpop", "blmpop":
      // The element popped last is pushed first.
      return requests(isFromLeft ? "LPUSH" : "RPUSH", [key], words.reversed().map { [$0] })
    case "bzpopmin", "bzpopmax", "bzmpop":
      // Scores and members change places. A member that was added again meanwhile stays.
      let pairs = stride(from: 0, to: words.count - 1, by: 2).map { [words[$0 + 1], words[$0]] }
      return requests("ZADD", [key, Array("NX".utf8)], pairs)
    default: return []
    }
  }

  /// The most that one request puts back, in bytes, unless one element is more: all that was popped may be more
  /// than a request can have.
  private static let undoBytesMax = 1 << 20

  private func requests(_ name: String, _ head: [[UInt8]], _ items: [[[UInt8]]]) -> [[UInt8]] {
    let command = Command.named(Array(name.utf8).rawSpan)!
    var requests: [[UInt8]] = []
    var words = head
    var byteCount = 0
    for (index, item) in items.enumerated() {
      words += item
      byteCount += item.reduce(0) { $0 + $1.count + 16 }
      if byteCount < Self.undoBytesMax, index < items.count - 1 { continue }
      requests.append(PackedCommand.pack(command, words, .v2))
      (words, byteCount) = (head, 0)
    }
    return requests
  }
}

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

  private var queues: [Queue: WaitingLine] = [:]
  private var lastNumber: UInt64 = 0
  /// Other reactors with clients that wait for keys of this one's shards.
  private var watchers: [Key: Set<Int>] = [:]
  /// Pops and watched keys, per group.
  private(set) var groups: [UInt32: Int] = [:]
  /// Which copy of a shard knows that somebody waits; another takes its place after a snapshot.
  var copies: [UInt32: ObjectIdentifier] = [:]
  /// Pops under way whose client has left, or was told that their outcome is unknown.
  private var orphans: [RequestContext: BlockedPop] = [:]
  /// Pops whose elements are being put back.
  var returningCount = 0
  private(set) var count = 0
  /// Keys that lost their last waiter, which a shard has not been told yet.
  private var forgotten: Set<Key> = []
  /// True while a look at the shards is due.
  var isRetryDue = false

  /// Whether something was popped, or may have been, for nobody.
  var owesElements: Bool { !orphans.isEmpty || returningCount > 0 }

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
    groups[pop.duty.group, default: 0] += 1
    for key in Set(pop.keys) {
      let key = Key(group: pop.duty.group, bytes: key)
      queues[Queue(key: key, kind: pop.command.group), default: WaitingLine()].append(pop)
    }
  }

  /// Takes a pop off its queues.
  mutating func remove(_ pop: BlockedPop) {
    count -= 1
    leave(pop.duty.group)
    for bytes in Set(pop.keys) {
      let key = Key(group: pop.duty.group, bytes: bytes)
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
    copies[group] = nil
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

  mutating func leave(_ pop: BlockedPop) { orphans[pop.context] = pop }

  mutating func takeOrphan(_ context: RequestContext) -> BlockedPop? {
    orphans.isEmpty ? nil : orphans.removeValue(forKey: context)
  }
}
