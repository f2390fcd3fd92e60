internal import CycladesStateMachine

/// A request from a coordinator to a shard; ``TransactionCoordinator`` describes the protocol.
///
/// ```
/// request  | u16 code | u8 kind | step |
/// reply    | 2 | answer |    or    | 3... | details of a `StepError` |
/// ```
protocol TransactionStep: FieldRecord {
  associatedtype Answer: BinaryRecord
  static var kind: StepKind { get }
  /// Whether it goes through the log.
  var isWrite: Bool { get }
}

enum StepKind: UInt8, BinaryRecord {
  case prepare = 32, decide, commit, release, resolve, forget, queue
  /// These take no locks and decide nothing.
  case read, retry, measure, fetch, stage
  /// Its reply is that of the uploaded entry.
  case upload = 13

  static let code: UInt16 = 312
  static let headerBytes = 3
}

extension BinaryRecord {
  /// The request that has this record.
  func packed(as kind: some BinaryRecord) -> [UInt8] {
    var bytes = Reply()
    bytes.reserve(256)
    bytes.append(littleEndian: StepKind.code)
    kind.encode(to: &bytes)
    encode(to: &bytes)
    return bytes.bytes
  }
}

extension TransactionStep {
  var isWrite: Bool { true }
}

/// Why a step has not succeeded.
enum StepError: Error, Equatable {
  /// A key is locked, or claimed by an older transaction.
  case conflict
  /// A key has been locked for long, so waiting for it must not hold up other keys.
  case stalled
  /// Younger transactions have a key, so this one may keep its locks and wait.
  case waiting
  /// A read must wait for the transactions that were prepared up to a log slot.
  case pendingWrites(horizon: UInt64)
  /// The shard does not own a key. It has these patterns of `--keep-together`.
  case moved(patterns: [[UInt8]])
  /// A participant has stopped waiting for the attempt.
  case aborted
  /// Nothing is committed, and this is the whole reply to the client.
  case failed(reply: [UInt8])
  /// Nothing is committed, because a part of the command has replied with an error.
  case undone(replies: [UInt8])
  case oversized(loanBytes: UInt64)
  /// A command uses keys that are not among its arguments.
  case needsKeys([[UInt8]])
  /// Loans would not do: a value is large, or a script uses undeclared keys of other shards.
  case needsCalls(loanBytes: UInt64)
  /// A commit has done a part of its work, and must be sent again.
  case unfinished
  /// The coordinator has no reply.
  case unanswered(Outcome)

  static let malformedReply = Array("-ERR malformed transaction\r\n".utf8)
  static let malformed = failed(reply: malformedReply)
  static let unreachable = unanswered(.notDone(.noLeader))

  /// Whether it is likely to last, so that a wait for its end must not hold up other keys.
  var isLasting: Bool { if case .unanswered = self { true } else { self == .stalled } }

  /// The error that decides how a round of steps goes on.
  static func gravest<Answer: BinaryRecord>(in results: [Result<Answer, Self>]) -> Self? {
    results.compactMap(\.error).max { $0.gravity < $1.gravity }
  }

  private var gravity: Int {
    switch self {
    case .waiting: 0
    case .conflict, .pendingWrites: 1
    case .needsCalls: 3
    case .failed: 4
    case .unanswered: 5
    default: 2
    }
  }
}

/// The tags 0 and 1 begin returned commands.
extension Result: BinaryRecord where Success: BinaryRecord, Failure == StepError {
  init(from reader: inout ByteReader) throws(RecordError) {
    switch try UInt8(from: &reader) {
    case 2: self = .success(try Success(from: &reader))
    case 3: self = .failure(.conflict)
    case 4: self = .failure(.stalled)
    case 5: self = .failure(.waiting)
    case 6: self = .failure(.pendingWrites(horizon: try .init(from: &reader)))
    case 7: self = .failure(.moved(patterns: try .init(from: &reader)))
    case 8: self = .failure(.aborted)
    case 9: self = .failure(.failed(reply: try .init(from: &reader)))
    case 10: self = .failure(.undone(replies: try .init(from: &reader)))
    case 11: self = .failure(.oversized(loanBytes: try .init(from: &reader)))
    case 12: self = .failure(.needsKeys(try .init(from: &reader)))
    case 13: self = .failure(.needsCalls(loanBytes: try .init(from: &reader)))
    case 14: self = .failure(.unfinished)
    default: throw reader.damage(.unknownRecord)
    }
  }

  func encode(to bytes: inout Reply) {
    func append(_ tag: UInt8, _ details: some BinaryRecord) {
      bytes.append(tag)
      details.encode(to: &bytes)
    }
    switch self {
    case .success(let answer): append(2, answer)
    case .failure(.conflict): bytes.append(3)
    case .failure(.stalled): bytes.append(4)
    case .failure(.waiting): bytes.append(5)
    case .failure(.pendingWrites(let horizon)): append(6, horizon)
    case .failure(.moved(let patterns)): append(7, patterns)
    case .failure(.aborted): bytes.append(8)
    case .failure(.failed(let reply)): append(9, reply)
    case .failure(.undone(let replies)): append(10, replies)
    case .failure(.oversized(let byteCount)): append(11, byteCount)
    case .failure(.needsKeys(let keys)): append(12, keys)
    case .failure(.needsCalls(let byteCount)): append(13, byteCount)
    case .failure(.unfinished): bytes.append(14)
    case .failure(.unanswered): preconditionFailure("no shard replies that it has not answered")
    }
  }

  var error: StepError? { if case .failure(let error) = self { error } else { nil } }
}
