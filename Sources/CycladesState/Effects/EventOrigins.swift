/// The name under which an event is stored, and the Swift type that it was emitted as.
///
/// Only the name is replicated state. Digests, backlogs and replies never depend on the type, which
/// may differ between releases of an app, and which release 0.3.0 does not record.
struct EventOrigin: Hashable, Sendable {
  let name: String
  /// The exact `TypeName`, after `=` for a `NamedEvent`; empty if it is unknown.
  var label = ""

  var isNamedEvent: Bool { label.first == "=" }
  var type: TypeName? {
    label.isEmpty ? nil : TypeName(exact: String(label.dropFirst(isNamedEvent ? 1 : 0)))
  }
}

extension EventOrigin {
  init(_ type: Any.Type) {
    name = eventName(of: type)
    label = (type is any NamedEvent.Type ? "=" : "") + TypeName(type).exact
  }
}

/// Numbers the origins of a log's events.
struct EventOrigins: Sendable {
  struct Entry {
    let origin: EventOrigin
    /// Its newest event that is no longer retained.
    var dropped: UInt64 = 0
  }

  private(set) var all: [Entry] = []
  private var numbers: [EventOrigin: UInt32] = [:]
  /// Spares a run of one origin the hashing.
  private var recent: UInt32 = 0

  mutating func number(of origin: EventOrigin) -> UInt32 {
    if !all.isEmpty, all[Int(recent)].origin == origin { return recent }
    recent = numbers[origin] ?? UInt32(all.count)
    if recent == all.count {
      numbers[origin] = recent
      all.append(Entry(origin: origin))
    }
    return recent
  }

  mutating func noteDropped(_ index: UInt64, of number: UInt32) { all[Int(number)].dropped = index }

  // MARK: Snapshots
  //
  // An origin is stored among the names of dropped events, under a name that no event has. Release
  // 0.3.0 keeps those as they are, so snapshots can pass through its replicas.
  //
  //   NUL  label  NUL  the distances between its retained events, each before a comma  NUL  name

  /// - Parameter retained: The index and the origin's number of each event.
  func stored(retained: some Sequence<(UInt64, UInt32)>) -> [(key: String, value: UInt64)] {
    let labelled = Set(all.filter { !$0.origin.label.isEmpty }.map(\.origin.name))
    if labelled.isEmpty { return [] }
    var distances = all.map { _ in "" }
    var previous = all.map { _ in UInt64(0) }
    for (index, number) in retained {
      distances[Int(number)] += "\(index - exchange(&previous[Int(number)], with: index)),"
    }
    return zip(all, distances).filter { labelled.contains($0.0.origin.name) }
      .map { (key: "\0\($0.origin.label)\0\($1)\0\($0.origin.name)", value: $0.dropped) }
      .sorted { ExactString($0.key) < ExactString($1.key) }
  }

  /// Adds a stored origin, and returns its number and events; `nil` if `key` is an event's name.
  mutating func restore(_ key: String, dropped: UInt64) -> (number: UInt32, events: [UInt64])? {
    let fields = key.utf8.split(separator: 0, maxSplits: 3, omittingEmptySubsequences: false)
      .map { String(decoding: $0, as: UTF8.self) }
    guard fields.count == 4, fields[0].isEmpty else { return nil }
    let number = number(of: EventOrigin(name: fields[3], label: fields[1]))
    noteDropped(dropped, of: number)
    var index: UInt64 = 0
    let events = fields[2].split(separator: ",").map { distance in
      index &+= UInt64(distance) ?? 0
      return index
    }
    return (number, events)
  }

  /// Accounts for events that release 0.3.0 has dropped.
  mutating func noteDropped(_ index: UInt64, named name: String) {
    if all.contains(where: { $0.origin.name == name && $0.dropped >= index }) { return }
    noteDropped(index, of: number(of: EventOrigin(name: name)))
  }
}
