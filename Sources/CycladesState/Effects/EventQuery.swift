import CycladesStateMachine

/// Asks a machine for the next events that are stored under a name.
struct EventQuery {
  var type: String
  var after: UInt64

  /// The first byte of the query.
  static let kind: UInt8 = 5

  struct Event {
    let index: UInt64
    let bytes: [UInt8]
    /// An index into the answer's `origins`.
    var origin = 0
  }

  struct Answer {
    /// The index through which `events` is complete, and that of the newest event of any type.
    var through, last: UInt64
    var events: [Event] = []
    /// All that the name has had.
    var origins: [EventOrigins.Entry] = []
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
    // Release 0.3.0 neither writes nor reads the rest.
    let origins = log.origins.all.enumerated().filter { $0.element.origin.name == type }
    reply.append(list: origins) {
      $1.append(field: $0.element.origin.label)
      $1.append(littleEndian: $0.element.dropped)
    }
    for number in log.originNumbers(of: events.map(\.index)) {
      reply.append(littleEndian: UInt32(origins.firstIndex { $0.offset == number }!))
    }
  }
}

extension EventQuery.Answer {
  /// Throws for the reply of a node that has halted, or that predates events.
  init(_ reply: [UInt8], name: String) throws(StateCodingError) {
    var input = ByteReader(reply.rawSpan)
    guard input.read(UInt8.self) == EventQuery.kind else { throw StateCodingError("no events") }
    let dropped = try input.number(UInt64.self)
    self.init(through: try input.number(), last: try input.number())
    for _ in try input.listIndices() {
      events.append(.init(index: try input.number(), bytes: try input.field()))
    }
    if input.isAtEnd {
      origins = [.init(origin: EventOrigin(name: name), dropped: dropped)]
      return
    }
    for _ in try input.listIndices() {
      let origin = EventOrigin(name: name, label: try input.text())
      origins.append(.init(origin: origin, dropped: try input.number()))
    }
    for index in events.indices {
      events[index].origin = Int(try input.number(UInt32.self))
      guard events[index].origin < origins.count else { throw StateCodingError("no such origin") }
    }
  }
}
