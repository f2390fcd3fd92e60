package import CycladesStateMachine

/// The commands of format version 2, which wrap an app's command or manage handlers.
///
/// ```
///   0xC5  2  kind  fields
/// ```
package enum ExtendedCommand {
  /// The command that follows is applied only once.
  case keyed(IdempotencyKey)
  /// The command that follows is applied even while the backlog of a handler is full.
  case urgent
  case handler(HandlerCommand)

  static let prefix: [UInt8] = [0xC5, 2]

  @inline(__always) static func begins(_ bytes: RawSpan) -> Bool {
    bytes.byte(at: 1) == 2 && bytes.byte(at: 0) == 0xC5
  }

  package func append(to output: inout Reply) {
    output.append(contentsOf: Self.prefix)
    switch self {
    case .keyed(let key):
      output.append(UInt8(key.keepsFailure ? 0 : 1))
      output.append(field: key.name)
      output.append(littleEndian: key.sequence)
      output.append(littleEndian: key.lifetime)
    case .urgent: output.append(UInt8(2))
    case .handler(.register(let name, let type, let backlogMax)):
      output.append(UInt8(3))
      output.append(field: name)
      output.append(field: type)
      output.append(littleEndian: backlogMax)
    case .handler(.acknowledge(let name, let index)):
      output.append(UInt8(4))
      output.append(field: name)
      output.append(littleEndian: index)
    case .handler(.remove(let name)):
      output.append(UInt8(5))
      output.append(field: name)
    }
  }

  /// The bytes to propose.
  package func encoded(before command: [UInt8] = []) -> [UInt8] {
    Reply.bytes {
      append(to: &$0)
      $0.append(contentsOf: command)
    }
  }

  /// Reads what follows the prefix.
  init(from input: inout ByteReader) throws(StateCodingError) {
    switch try input.number(UInt8.self) {
    case let kind where kind <= 1:
      self = .keyed(
        IdempotencyKey(
          name: try input.text(), sequence: try input.number(),
          lifetime: min(try input.number(), 1 << 62), keepsFailure: kind == 0))
    case 2: self = .urgent
    case 3:
      self = .handler(
        .register(try input.text(), type: try input.text(), backlogMax: try input.number()))
    case 4: self = .handler(.acknowledge(try input.text(), through: try input.number()))
    case 5: self = .handler(.remove(try input.text()))
    case let kind: throw StateCodingError("it has the kind \(kind), of a later Cyclades")
    }
  }
}

package enum HandlerCommand {
  /// The reply has the index through which the handler has acknowledged.
  case register(String, type: String, backlogMax: UInt64)
  case acknowledge(String, through: UInt64)
  case remove(String)
}

/// Identifies a command across retries. A command with a higher `sequence` takes a name over.
package struct IdempotencyKey: Hashable, Sendable {
  package let name: String
  package let sequence: UInt64
  /// In milliseconds of log time.
  let lifetime: UInt64
  /// Whether a command that throws counts as applied.
  package var keepsFailure = true

  /// Whether an app has chosen it.
  var isNamed: Bool { name.utf8.first == UInt8(ascii: "k") }

  /// The key that an app has chosen.
  package static func named(_ name: String, lifetime: Duration) throws(ReplicationError) -> Self {
    guard (1...1024).contains(name.utf8.count), lifetime > .zero else {
      throw ReplicationError(
        .notDone,
        "`idempotencyKey` must have 1 to 1,024 bytes, and `lifetime` must be positive (not done)")
    }
    return Self(name: "k" + name, sequence: 0, lifetime: lifetime.logMilliseconds)
  }

  /// The key of a call from `CallKeys`.
  package static func ofCall(name: String, sequence: UInt64) -> Self {
    Self(name: name, sequence: sequence, lifetime: CallKeys.lifetime)
  }
}

/// Gives a caller's calls idempotency keys, so that it may send each again.
///
/// A name is reused for its group once its call has ended, so a group keeps one reply for each of its
/// concurrent calls.
package struct CallKeys: Sendable {
  private let prefix: String
  /// By group.
  private var free: [[String]] = []
  private var nameCount = 0
  private var sequence: UInt64 = 0

  fileprivate static let lifetime: UInt64 = 3_600_000
  /// The longest that a caller may keep sending a call.
  package static let timeoutMax = Duration.seconds(1800)

  /// Whether a node must drop a call, which it may have received late after a pause, because its key
  /// could have expired. Both are wall-clock milliseconds.
  package static func isTooOld(madeAt: UInt64, now: UInt64) -> Bool {
    now > madeAt && now - madeAt > lifetime - 600_000
  }

  /// - Parameter random: Tells this caller from all others.
  package init(random: UInt64) { prefix = "s" + Self.digits(random, count: 10) }

  /// ASCII, and short enough for a string without an allocation.
  private static func digits(_ number: UInt64, count: Int) -> String {
    String(decoding: (0..<count).map { UInt8(number >> (7 * $0) & 0x7F) }, as: UTF8.self)
  }

  package mutating func take(for group: UInt32) -> IdempotencyKey {
    while free.count <= group { free.append([]) }
    sequence += 1
    if let name = free[Int(group)].popLast() { return .ofCall(name: name, sequence: sequence) }
    nameCount += 1
    return .ofCall(name: prefix + Self.digits(UInt64(nameCount), count: 4), sequence: sequence)
  }

  package mutating func release(_ key: IdempotencyKey, of group: UInt32) {
    free[Int(group)].append(key.name)
  }
}
