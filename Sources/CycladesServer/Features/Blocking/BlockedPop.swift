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
  private(set) var pending: PendingCommand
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
  var number: UInt64 = 0
  /// True while a try is under way, or what it popped for nobody is put back.
  var isInFlight = false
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
    connection: ConnectionID, sequence: UInt64, pending: PendingCommand, command: Command,
    keys: [[UInt8]], packed: [UInt8], isFromLeft: Bool, version: RESPVersion
  ) {
    self.connection = connection
    self.sequence = sequence
    self.pending = pending
    self.command = command
    self.keys = keys
    self.packed = packed
    self.isFromLeft = isFromLeft
    self.version = version
  }

  var context: RequestContext { RequestID(sequence: sequence).context(of: connection) }

  /// Goes on with the command as it is to be tried, when what had to be asked is known: the wait began with
  /// the question.
  func begin(with packed: [UInt8]) {
    question = nil
    self.packed = packed
    hasWaited = true
  }

  /// Its keys went to another group.
  func move(to group: UInt32) { pending.group = group }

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
