import CycladesReplication
import CycladesStore

/// What a connection has watched and queued, from the first WATCH or MULTI to EXEC or DISCARD.
///
/// All keys, watched or queued, must be in one shard: EXEC sends them there as one entry of its log,
/// which is carried out as one step. Watched keys travel along with the versions they had, and are
/// compared when the entry is applied; so nothing is locked, and no node can go away with a lock.
final class ClientTransaction {
  /// One queued command.
  enum Step {
    /// Carried out by the shard; the next element of its reply.
    case shard
    /// Carried out by the server once the shard has answered: the request as it was received.
    case server([UInt8])
  }

  /// What EXEC will say for certain, decided while commands were queued.
  private(set) var isAborted = false
  /// Whether a WATCH was refused: what it was to guard may have changed.
  private(set) var hasMissedWatch = false
  /// A slot of its keys, which are all in one shard: 0 with a command for all keys. That slot stays where
  /// it is when a shard is split, and who lost some of all keys refuses the whole.
  private(set) var slot: KeySlot?
  /// On the cluster port: the slot of the first command that has keys, and whether a later one has another.
  private var firstSlot: KeySlot?
  private(set) var crossesSlots = false
  private(set) var steps: [Step] = []
  private(set) var builder = TransactionBuilder()
  private(set) var watchedCount = 0
  /// Whether one of its commands makes EXEC wait while CLIENT PAUSE holds back writes.
  var mayWrite = false
  /// Keys that its commands read, for who tracks them.
  private(set) var reads: [[UInt8]] = []
  private var otherBytes = 0

  /// What a key, or a command of the server's, takes beside its own bytes.
  static let itemBytes = 32

  /// Bytes that are kept for keys and commands.
  var byteCount: Int { builder.byteCount + otherBytes }

  func missWatch() { hasMissedWatch = true }

  /// Notes the slot of a command on the cluster port, where EXEC refuses those of several.
  func note(_ slot: KeySlot) {
    firstSlot = firstSlot ?? slot
    if slot != firstSlot { crossesSlots = true }
  }

  /// Notes a command that could not be queued: EXEC will refuse the whole, so nothing of it is kept.
  func abort() {
    if isAborted { return }
    isAborted = true
    (steps, builder, reads, otherBytes) = ([], TransactionBuilder(), [], 0)
  }

  func watch(_ key: [UInt8], version: Int64) {
    slot = KeySlot(key.rawSpan)
    watchedCount += 1
    otherBytes += key.count + Self.itemBytes
    builder.watch(key, version: version)
  }

  func queue(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion, database: Int
  ) {
    let own = command.slot(of: arguments)
    slot = min(slot ?? own, own)
    if isAborted { return }
    builder.append(command, arguments, version, database: database)
    steps.append(.shard)
  }

  /// Notes a key that a queued command reads.
  func note(read key: RawSpan) {
    if isAborted { return }
    otherBytes += key.byteCount + Self.itemBytes
    reads.append([UInt8](copying: key))
  }

  func queue(server request: RawSpan) {
    if isAborted { return }
    otherBytes += request.byteCount + Self.itemBytes
    steps.append(.server([UInt8](copying: request)))
  }
}

/// A transaction that was sent, or that needs no shard: how the reply to EXEC is put together.
struct PendingTransaction {
  var steps: [ClientTransaction.Step]

  /// The commands of the server's among them.
  var requests: [[UInt8]] {
    steps.compactMap { if case .server(let request) = $0 { request } else { nil } }
  }

  /// Whether the shard's reply is the reply to EXEC as it is.
  var isOfShardAlone: Bool {
    steps.allSatisfy { if case .shard = $0 { true } else { false } }
  }

  /// Appends the reply to EXEC: what the shard answered, with what the server answers in its places.
  ///
  /// - Parameter shard: the shard's array, or anything else, which then is the reply.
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
