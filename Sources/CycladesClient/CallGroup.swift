import Synchronization

/// A small command on one key, as plain data: it has no object of its own while all goes well.
struct SmallCommand {
  /// `nil` once the caller has been told that it was cancelled.
  var caller: Caller?
  /// Its encoded words, within the bytes of its batch.
  let range: Range<Int>
  let wordCount: Int
  let slot: Int
  let isWrite: Bool
  /// Whether its task runs on the client's reactor.
  let isLocal: Bool

  /// The size up to which a copy is cheaper than sharing the command's storage between threads.
  static let bytesMax = 1024

  var route: Route { Route(effect: isWrite ? .numbered : .none, slots: slot...slot) }
}

/// What tasks on other threads have handed to the client since its actor last looked.
final class Inbox: Sendable {
  struct Batch {
    var calls: [Call] = []
    var commands: [SmallCommand] = []
    var bytes: [UInt8] = []
    /// Whether the actor has been asked to take it.
    fileprivate var isAnnounced = false
  }

  private let batch = Mutex(Batch())

  /// Returns true for the first change of a batch, whose caller must wake the actor.
  @inline(__always)
  func add(_ change: (inout Batch) -> Void) -> Bool {
    batch.withLock { batch in
      change(&batch)
      return !exchange(&batch.isAnnounced, with: true)
    }
  }

  func take() -> Batch {
    batch.withLock { batch in
      let taken = exchange(&batch, with: Batch())
      // The next batch is likely to be of the same size.
      batch.commands.reserveCapacity(min(taken.commands.count, 1024))
      batch.bytes.reserveCapacity(min(taken.bytes.count, 64 << 10))
      return taken
    }
  }
}

/// Concurrent small commands for one shard that share a call: one timeout, one retry, one entry in
/// every queue.
///
/// Reads are pipelined, and have a reply each. Writes are one transaction under one sequence number,
/// because deduplication costs the server more than a small write does. Their callers cannot tell:
/// concurrent commands take effect in any order, and a command that fails in a transaction has no
/// effect on the others.
///
/// Isolated to its client's actor.
final class CallGroup {
  enum Reply {
    case whole(StoreReply)
    /// A part of `strings`. Its caller copies it, because an allocation is several times as
    /// expensive when another thread frees it.
    case string(Range<Int>)

    var isError: Bool { if case .whole(.error) = self { true } else { false } }
  }

  /// Small enough not to delay other clients of the shard.
  static let membersMax = 64

  private let bytes: [UInt8]
  var members: [SmallCommand]
  /// The replies to the current attempt of a group of reads, and the short strings among them.
  private(set) var replies: [Reply] = []
  private(set) var strings: [UInt8] = []
  /// Whether only the first write is sent, because a split has separated the keys since an attempt
  /// that may have run. Its shard then replays all replies, or else runs that one write.
  var isProbing = false

  init(_ members: [SmallCommand], in bytes: [UInt8]) {
    self.members = members
    self.bytes = bytes
  }

  func command(of member: SmallCommand) -> StoreCommand { StoreCommand(member, in: bytes) }

  func appendReads(to output: inout [UInt8]) {
    (replies, strings) = ([], [])
    let bytes = bytes
    for member in members {
      RequestEncoding.appendHead(member.wordCount, to: &output)
      output += bytes[member.range]
    }
  }

  /// Returns whether every read has its reply.
  func collectReplies(from parser: inout ReplyParser) throws(ReplyParser.Violation) -> Bool {
    let count = members.count
    var (replies, strings) = (exchange(&replies, with: []), exchange(&strings, with: []))
    defer { (self.replies, self.strings) = (replies, strings) }
    replies.reserveCapacity(count)
    while replies.count < count {
      if let range = parser.nextShortString(appendingTo: &strings) {
        if replies.isEmpty { strings.reserveCapacity(count * range.count) }
        replies.append(.string(range))
        continue
      }
      switch try parser.next() {
      case .reply(let reply): replies.append(.whole(reply))
      case .failure(let error): replies.append(.whole(.error(error)))
      case .push: continue
      case nil: return false
      }
    }
    return true
  }

  private var sentWrites: ArraySlice<SmallCommand> { members.prefix(isProbing ? 1 : .max) }

  /// The number of words that `appendTransaction` appends.
  var transactionWordCount: Int { sentWrites.reduce(2) { $0 + 1 + $1.wordCount } }

  func appendTransaction(to output: inout [UInt8]) {
    let (bytes, writes) = (bytes, sentWrites)
    RequestEncoding.append(argument: "EXEC", to: &output)
    RequestEncoding.append(argument: writes.count, to: &output)
    for member in writes {
      RequestEncoding.append(argument: member.wordCount, to: &output)
      output += bytes[member.range]
    }
  }
}
