import CycladesStateMachine

/// Asks a machine for the next events of a type.
struct EventQuery {
  var type: String
  var after: UInt64

  /// The first byte of the query.
  static let kind: UInt8 = 5

  struct Answer {
    /// The newest event of the type that is no longer retained.
    var dropped: UInt64
    /// The index through which `events` is complete, and that of the newest event of any type.
    var through, last: UInt64
    var events: [(index: UInt64, bytes: [UInt8])] = []
  }

  var encoded: [UInt8] {
    Reply.bytes {
      $0.append(Self.kind)
      $0.append(field: type)
      $0.append(littleEndian: after)
    }
  }

  static func answer(_ query: RawSpan, from log: EventLog, to reply: inout Reply) {
    var input = ByteReader(query, at: 1)
    guard let type = try? input.text(), let after = input.read(UInt64.self) else { return }
    let (events, through) = log.read(type, after: after)
    reply.append(kind)
    for number in [log.droppedByType[type] ?? 0, through, log.last] {
      reply.append(littleEndian: number)
    }
    reply.append(list: events) {
      $1.append(littleEndian: $0.index)
      $1.append(field: $0.bytes)
    }
  }
}

extension EventQuery.Answer {
  /// Throws for the reply of a node that has halted, or that predates events.
  init(_ reply: [UInt8]) throws(StateCodingError) {
    var input = ByteReader(reply.rawSpan)
    guard input.read(UInt8.self) == EventQuery.kind else { throw StateCodingError("no events") }
    self.init(dropped: try input.number(), through: try input.number(), last: try input.number())
    for _ in try input.listIndices() { events.append((try input.number(), try input.field())) }
  }
}
