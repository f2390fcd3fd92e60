internal import CycladesStateMachine

/// One run of one reactor of a node: where a blocked client is connected.
package struct WaitOrigin: Hashable, Sendable {
  package let node: UInt32
  package let reactor: UInt8
  /// Random, so that the waiters of an earlier run can be told from the current ones.
  package let incarnation: UInt64

  package init(node: UInt32, reactor: UInt8, incarnation: UInt64) {
    self.node = node
    self.reactor = reactor
    self.incarnation = incarnation
  }

  init(_ reader: inout ByteReader) throws(RecordError) {
    node = try reader.integer()
    reactor = try reader.integer()
    incarnation = try reader.integer()
  }

  func encode(into bytes: inout Reply) {
    bytes.append(littleEndian: node)
    bytes.append(reactor)
    bytes.append(littleEndian: incarnation)
  }
}

/// A command about a shard's queues of blocked clients (`WaitQueues`), from cluster version 3.
///
/// ```
///  argument 0 | u8 action | u32 node | u8 reactor | u64 incarnation | u64 waiter | u64 number |
///             | u32 key, of a granted attempt |
///  argument 1 | the packed blocking command, of an attempt
/// ```
package struct WaitRequest {
  package enum Action: UInt8 {
    /// Runs a blocking command, but leaves earlier waiters their elements. The reply is the
    /// command's. If that is a null and the waiter is queued, an array of its ticket and its
    /// origin's epoch follows. `number` is the ticket from an earlier attempt, or 0.
    case attempt
    /// Takes a waiter off its queues.
    case leave
    /// Takes all waiters of an origin off their queues, if this one is still queued and has made
    /// `number` attempts.
    case drop
    /// A read of the origin's epoch, which changes when its waiters are dropped; 0 if it has none.
    case check
  }

  let action: Action
  let origin: WaitOrigin
  /// Unique within the origin.
  let waiter: UInt64
  let number: UInt64
  /// From cluster version 6, the index of the waiter's key from which its turn lets it take.
  package var grantedKey: UInt32?

  package init(_ action: Action, _ origin: WaitOrigin, waiter: UInt64 = 0, number: UInt64 = 0) {
    self.action = action
    self.origin = origin
    self.waiter = waiter
    self.number = number
  }

  /// Decodes the first argument; `nil` if it is malformed.
  init?(_ bytes: RawSpan) {
    var reader = ByteReader(bytes)
    guard let action = reader.read(UInt8.self).flatMap(Action.init(rawValue:)),
      let origin = try? WaitOrigin(&reader), let waiter = reader.read(UInt64.self),
      let number = reader.read(UInt64.self), number < 1 << 62
    else { return nil }
    self.init(action, origin, waiter: waiter, number: number)
    grantedKey = reader.read(UInt32.self)
    guard reader.isAtEnd else { return nil }
  }

  /// The request in packed form; an attempt needs its `command`.
  package func packed(around command: [UInt8]? = nil) -> [UInt8] {
    var head = Reply()
    head.append(action.rawValue)
    origin.encode(into: &head)
    head.append(littleEndian: waiter)
    head.append(littleEndian: number)
    if let grantedKey { head.append(littleEndian: grantedKey) }
    let words = command.map { [head.bytes, $0] } ?? [head.bytes]
    return PackedCommand.pack(code: PackedCommand.waitCode, words, .v2)
  }
}

extension PackedCommand {
  static let waitCode: UInt16 = 310
}
