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

    var error: StoreServerError? { if case .whole(.error(let error)) = self { error } else { nil } }
  }

  /// Small enough not to delay other clients of the shard.
  static let membersMax = 64
  /// `appendTransaction` writes a command's word count with at most three digits.
  static let wordsMax = 999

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
    append(members[...], to: &output) { $0.appendLine("*", $1) }
  }

  /// Appends commands, each after the `head` for its number of words.
  @inline(__always) private func append(
    _ commands: ArraySlice<SmallCommand>, to output: inout [UInt8],
    head: (inout RequestWriter, Int) -> Void
  ) {
    let (bytes, size) = (bytes, commands.reduce(0) { $0 + $1.range.count + 16 })
    RequestWriter.append(atMost: size, to: &output) { writer in
      for command in commands {
        head(&writer, command.wordCount)
        writer.append(command.range, of: bytes)
      }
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
    let writes = sentWrites
    RequestEncoding.append("EXEC", to: &output)
    RequestEncoding.append(writes.count, to: &output)
    append(writes, to: &output) { writer, count in
      writer.appendLine("$", count < 10 ? 1 : count < 100 ? 2 : 3)
      writer.appendLine(nil, count)
    }
  }
}
