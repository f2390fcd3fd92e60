import CycladesReplication
import CycladesStore

/// A connection's watched keys and queued commands, from the first WATCH or MULTI to EXEC or
/// DISCARD.
///
/// EXEC submits one log entry if all keys are in one shard. Otherwise, and in a pipeline across shards, it
/// goes to the transaction coordinator. Watched keys travel with their versions, so nothing is locked before EXEC.
final class ClientTransaction {
  /// One queued command.
  enum Step {
    /// Runs in the shard; its reply is the next element of the shard's.
    case shard
    /// A saved request that the server runs once the shard has replied.
    case server([UInt8])
  }

  /// Whether EXEC will fail with EXECABORT.
  private(set) var isAborted = false
  /// Whether a WATCH failed, so that its keys may have changed unnoticed.
  private(set) var hasMissedWatch = false
  /// A slot that identifies the transaction's shard; 0 with a command for all keys. That slot stays
  /// in its shard at a split, and a shard that has lost some of the keys refuses the whole
  /// transaction.
  private(set) var slot: KeySlot?
  /// Whether it goes to the coordinator, whatever `slot` says.
  var crossesShards = false
  /// On the cluster port: the slot of the first command that has keys, and whether a later one has
  /// another.
  private var firstSlot: KeySlot?
  private(set) var crossesSlots = false
  private(set) var steps: [Step] = []
  private(set) var builder = TransactionBuilder()
  /// Its script calls. Their sources are shared, and not part of `byteCount`.
  var scripts = ScriptBatch()
  /// After a queued SCRIPT FLUSH, the SHA-1s that later commands have cached again.
  var scriptsSinceFlush: Set<String>?
  private(set) var watchedCount = 0
  /// Whether one of its commands makes EXEC wait while CLIENT PAUSE holds back writes.
  var mayWrite = false
  /// Whether one of its commands may add far more memory than it carries.
  private(set) var amplifies = false
  /// The keys that its commands read, for CLIENT TRACKING.
  private(set) var reads: [[UInt8]] = []
  private var otherBytes = 0
  /// The positions of PUBLISH and SPUBLISH among the steps that the server runs.
  private var messageSteps: [Int] = []

  private static let eval = Command.all.first { $0.name == "eval" }!
  private static let callScript = ["return redis.call(unpack(ARGV))", "0"].map { Array($0.utf8) }

  /// The overhead of a key or a server command, in bytes.
  static let itemBytes = 32

  /// The bytes retained for keys and commands.
  var byteCount: Int { builder.byteCount + otherBytes }

  func missWatch() { hasMissedWatch = true }

  /// Records the slot of a command on the cluster port, where EXEC refuses more than one.
  func note(_ slot: KeySlot) {
    firstSlot = firstSlot ?? slot
    if slot != firstSlot { crossesSlots = true }
  }

  /// Marks the transaction as failed and drops its contents, since EXEC will refuse it.
  func abort() {
    if isAborted { return }
    isAborted = true
    (steps, builder, reads, otherBytes) = ([], TransactionBuilder(), [], 0)
    messageSteps = []
  }

  func watch(_ key: [UInt8], in slot: KeySlot, version: Int64) {
    self.slot = slot
    watchedCount += 1
    otherBytes += key.count + Self.itemBytes
    builder.watch(key, version: version)
  }

  func queue(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion, database: Int,
    slot own: KeySlot
  ) {
    slot = min(slot ?? own, own)
    if isAborted { return }
    builder.append(command, arguments, version, database: database)
    steps.append(.shard)
    if command.amplifies || command.claimedByteCount(of: arguments) > 0 { amplifies = true }
  }

  /// Notes a key that a queued command reads.
  func note(read key: RawSpan) {
    if isAborted { return }
    otherBytes += key.byteCount + Self.itemBytes
    reads.append([UInt8](copying: key))
  }

  func queue(server command: Command, _ request: RawSpan) {
    if isAborted { return }
    otherBytes += request.byteCount + Self.itemBytes
    if command.name.hasSuffix("publish") { messageSteps.append(steps.count) }
    steps.append(.server([UInt8](copying: request)))
  }

  /// Whether the server publishes for it.
  var hasMessages: Bool { !messageSteps.isEmpty }

  /// Turns each PUBLISH into a script. The server would run it after the shard's reply, and so after
  /// the messages of the transaction's later scripts.
  func moveMessagesToShard(_ parser: RequestParser, _ version: RESPVersion) {
    let moved = Set(exchange(&messageSteps, with: []))
    var position = 0
    var inserted: [Int: [UInt8]] = [:]
    for index in steps.indices {
      if case .server(let request) = steps[index] {
        guard moved.contains(index), case .request = parser.parse(request.rawSpan) else { continue }
        let arguments = parser.arguments(of: request.rawSpan)
        var words = Self.callScript
        for word in 0..<arguments.count { words.append([UInt8](copying: arguments[word])) }
        inserted[position] = PackedCommand.pack(Self.eval, words, version)
        otherBytes -= request.count + Self.itemBytes
        steps[index] = .shard
      }
      position += 1
    }
    builder.insert(inserted)
  }
}

/// A transaction that was submitted or needs no shard; it assembles the reply to EXEC.
struct PendingTransaction {
  var steps: [ClientTransaction.Step]

  /// Its server commands.
  var requests: [[UInt8]] {
    steps.compactMap { if case .server(let request) = $0 { request } else { nil } }
  }

  /// Whether it has no server commands, so that the shard's reply is the reply to EXEC.
  var hasOnlyShardCommands: Bool {
    steps.allSatisfy { if case .shard = $0 { true } else { false } }
  }

  /// Appends the reply to EXEC: the shard's array, interleaved with the server commands' replies.
  ///
  /// If `shard` is not an array, it is the whole reply.
  func append(
    _ shard: RawSpan, to reply: inout Reply, serve: (inout Reply) -> Void
  ) {
    guard var position = RESPReader.arrayStart(shard) else { return reply.append(shard) }
    reply.appendArray(steps.count)
    for step in steps {
      switch step {
      case .server:
        serve(&reply)
      case .shard:
        let end = RESPReader.end(of: shard, at: position)
        reply.append(shard.extracting(position..<end))
        position = end
      }
    }
  }
}
