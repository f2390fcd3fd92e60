import CycladesStateMachine

/// How far the named handlers of a group have acknowledged its events.
///
/// Their limits count events, not bytes, because releases of an app may encode an event differently
/// and must still refuse the same commands.
struct EventHandlers: Sendable {
  struct Handler {
    let name: String
    let type: String
    var backlogMax: UInt64
    var acknowledged: UInt64 = 0
    /// The last event before its registration. Earlier ones do not count as its backlog.
    let registeredAt: UInt64
  }

  /// In the order of registration.
  private(set) var all: [Handler] = []

  subscript(name: String) -> Handler? { all.first { $0.name == name } }

  /// Adds a handler, or changes its limit.
  mutating func register(_ name: String, type: String, backlogMax: UInt64, in log: EventLog) {
    if let index = all.firstIndex(where: { $0.name == name }) {
      all[index].backlogMax = backlogMax
    } else {
      all.append(Handler(name: name, type: type, backlogMax: backlogMax, registeredAt: log.last))
    }
  }

  mutating func remove(_ name: String) { all.removeAll { $0.name == name } }

  mutating func acknowledge(_ name: String, through index: UInt64) {
    guard let position = all.firstIndex(where: { $0.name == name }) else { return }
    all[position].acknowledged = max(all[position].acknowledged, index)
  }

  /// Call it before an event is appended. Handlers that have caught up skip events of other types.
  mutating func expect(_ type: String, in log: EventLog) {
    for index in all.indices where all[index].type == type && !isBehind(all[index], log) {
      all[index].acknowledged = log.last
    }
  }

  /// The index through which no handler needs an event.
  func released(in log: EventLog) -> UInt64 {
    all.lazy.filter { isBehind($0, log) }.map(\.acknowledged).min() ?? log.last
  }

  /// The first handler whose backlog is full.
  func blocking(_ log: EventLog) -> Handler? {
    all.first {
      isBehind($0, log) && log.count(after: max($0.acknowledged, $0.registeredAt)) >= $0.backlogMax
    }
  }

  private func isBehind(_ handler: Handler, _ log: EventLog) -> Bool {
    log.lastByType[handler.type] ?? 0 > handler.acknowledged
  }

  func append(to output: inout Reply) {
    output.append(list: all) { handler, output in
      output.append(field: handler.name)
      output.append(field: handler.type)
      for number in [handler.backlogMax, handler.acknowledged, handler.registeredAt] {
        output.append(littleEndian: number)
      }
    }
  }
}

extension EventHandlers {
  init(from input: inout ByteReader) throws(StateCodingError) {
    for _ in try input.listIndices() {
      all.append(
        Handler(
          name: try input.text(), type: try input.text(), backlogMax: try input.number(),
          acknowledged: try input.number(), registeredAt: try input.number()))
    }
  }
}
