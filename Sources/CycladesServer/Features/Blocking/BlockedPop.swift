import CycladesReplication
import CycladesStore
import CycladesTransport

/// One blocking command of a connection (BLPOP and its kin, or a stream read), from its first
/// attempt to its reply.
///
/// A shard never blocks: each attempt is one log entry that pops or returns null. The client's node
/// does the waiting, and the shard's queues only decide whose attempt may succeed.
///
/// No element is lost, as far as a server can know:
/// - At most one attempt is in flight, and a timeout waits for its outcome. So a client is never
///   told that it got nothing when it got an element.
/// - A client that closes or half-closes while it waits leaves the queue at once.
/// - If an attempt is then in flight and succeeds, its elements are restored to where they were
///   (`undo`). Until that commits, others see them as popped. The command keeps its place
///   meanwhile: if the next waiter popped first and its client were gone too, the elements would be
///   reordered.
/// - The same happens when the client was told that the outcome is unknown.
/// - One case remains, which TCP cannot detect: a reply in transit to a client that is already
///   gone.
final class BlockedPop {
  /// Why a wait ends without an element.
  enum Ending { case timeout, error }

  let connection: ConnectionID
  let sequence: UInt64
  private(set) var pending: PendingCommand
  let command: Command
  /// The keys that it waits for, and the destination of BLMOVE.
  let keys: [[UInt8]]
  var targetKey: [UInt8]?
  /// The group of each of its keys when it began to wait.
  var groups: [UInt32]
  /// The packed command that each attempt submits.
  private(set) var packed: [UInt8]
  /// The query that resolves `$` before the first attempt.
  var endsQuery: StreamEnds?
  /// The side from which a list is popped, or the end of a sorted set.
  let isFromLeft: Bool
  let version: RESPVersion
  /// Its arrival number among the waiters of this reactor.
  var number: UInt64 = 0
  /// Whether it waits in its shard's replicated queues (``QueuedPops``), instead of watching this
  /// node's replica (``BlockedPops``).
  var isQueued = false
  /// Whether it takes from keys of several shards, and so waits in ``SpreadPops``.
  var isSpread: Bool { pending.destination == .severalShards && command.name != "xread" }
  /// The consumer group of an XREADGROUP that reads only new entries.
  var consumerGroup: [UInt8]?
  /// What its latest turn has granted.
  var grantedKey: UInt32?
  /// Its place in the order of arrival over all nodes; 0 until a shard has assigned one.
  var ticket: UInt64 = 0
  /// The epoch in which it joined its shard's queues; `nil` while it is not in them.
  var epoch: UInt64?
  /// Whether an attempt is in flight, or its elements are being restored.
  var isInFlight = false
  /// Whether an attempt has found nothing, or it has queued behind other waiters.
  var hasWaited = false {
    didSet { if hasWaited { PackedCommand.noteWait(in: &packed) } }
  }
  /// Whether a key was written during an attempt, possibly after the attempt was applied.
  var isStale = false
  /// How the wait ends if the attempt in flight finds nothing.
  var ending: Ending?
  var timer: Timer?

  init(
    connection: ConnectionID, sequence: UInt64, pending: PendingCommand, command: Command,
    keys: [[UInt8]], packed: [UInt8], isFromLeft: Bool, version: RESPVersion
  ) {
    self.connection = connection
    self.sequence = sequence
    self.pending = pending
    self.command = command
    self.keys = keys
    groups = pending.destination.group.map { Array(repeating: $0, count: keys.count) } ?? []
    self.packed = packed
    self.isFromLeft = isFromLeft
    self.version = version
  }

  var context: RequestContext { RequestID(sequence: sequence).context(of: connection) }

  /// Continues with the command in which `$` is resolved. The wait began with that query.
  func begin(with packed: [UInt8]) {
    endsQuery = nil
    self.packed = packed
    hasWaited = true
  }

  /// Follows its keys to another group after a split.
  func move(to destination: Destination) { pending.destination = destination }

  /// The packed requests that restore what an attempt popped. There are none for commands such as
  /// BLMOVE, which lose nothing.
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
      // ZADD takes the score first. NX keeps a member that was added again meanwhile.
      let pairs = stride(from: 0, to: words.count - 1, by: 2).map { [words[$0 + 1], words[$0]] }
      return requests("ZADD", [key, Array("NX".utf8)], pairs)
    default: return []
    }
  }

  /// The size in bytes at which restoring starts another request: all popped elements together may
  /// not fit into one.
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
