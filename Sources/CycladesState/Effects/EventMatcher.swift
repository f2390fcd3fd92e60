/// Decides which of the events that share a name are of a reader's type.
///
/// An event's origin decides if this program has that type. Otherwise the type has moved, the reader
/// is a client's copy of it, or release 0.3.0 stored the event. Then its fields must tell.
struct EventMatcher {
  enum Verdict: Equatable {
    case own, other
    /// It could also be of the type with this name.
    case ambiguous(String)
  }

  private struct Candidate {
    let name: TypeName
    /// Whether the type decodes all fields of an event.
    let fits: ([UInt8]) -> Bool

    init<Event: Codable & SendableMetatype>(_: Event.Type) {
      name = TypeName(Event.self)
      fits = { [codec = StateCodec<Event>.codable()] in (try? codec.decode($0)) != nil }
    }
  }

  private enum Rule {
    case always(Verdict)
    /// By whether the reader's type fits.
    case byFit(Verdict, otherwise: Verdict)
    /// The event is of the only type that fits, among these and the reader's.
    case against([Candidate])
  }

  let origin: EventOrigin
  private let own: Candidate
  /// The program's other types of the same name.
  private let rivals: [Candidate]
  private let isClient: Bool
  private var origins: [EventOrigin] = []
  private var rules: [Rule] = []

  init<Event: Codable & Sendable>(_: Event.Type, isClient: Bool) {
    let origin = EventOrigin(Event.self)
    self.origin = origin
    self.isClient = isClient
    own = Candidate(Event.self)
    rivals = TypeName.linkedTypes(like: origin.name).compactMap { type in
      guard type != Event.self, eventName(of: type) == origin.name,
        let type = type as? any (Codable & SendableMetatype).Type
      else { return nil }
      return Candidate(type)
    }
  }

  /// Sets the origins that the log has for the name, to which `verdict` refers.
  mutating func use(_ known: [EventOrigin]) {
    guard known != origins else { return }
    origins = known
    rules = known.map(rule)
  }

  func excludes(origin: Int) -> Bool {
    if case .always(.other) = rules[origin] { true } else { false }
  }

  func verdict(on bytes: [UInt8], origin: Int) -> Verdict {
    switch rules[origin] {
    case .always(let verdict): return verdict
    case .byFit(let verdict, let otherwise): return own.fits(bytes) ? verdict : otherwise
    case .against(let rivals):
      let rival = rivals.first { $0.fits(bytes) }
      if own.fits(bytes) == (rival == nil) { return rival == nil ? .own : .other }
      return self.origin.isNamedEvent ? .own : .ambiguous((rival ?? rivals[0]).name.stable)
    }
  }

  private func rule(for stored: EventOrigin) -> Rule {
    guard let type = stored.type else { return ruleWithoutType() }
    if type == own.name || stored.isNamedEvent && origin.isNamedEvent { return .always(.own) }
    let isAlone = origins.allSatisfy { $0.isNamedEvent || ($0.type ?? type).stable == type.stable }
    // A renamed type takes over the events of its former name.
    if origin.isNamedEvent, isAlone, own.name.path.last != origin.name[...] { return .always(.own) }
    if rivals.contains(where: { $0.name == type }) { return .always(.other) }
    let twins = rivals.filter { $0.name.stable == type.stable }
    if type.stable == own.name.stable { return twins.isEmpty ? .always(.own) : .against(twins) }
    if !twins.isEmpty { return .always(.other) }
    if stored.isNamedEvent { return .always(.own) }
    if type.isGeneric, hasOtherArguments(type) { return .always(.other) }
    return rule(forAbsent: type, isAlone: isAlone)
  }

  /// The rule for a type that this program does not have.
  private func rule(forAbsent type: TypeName, isAlone: Bool) -> Rule {
    let doubt = origin.isNamedEvent ? Verdict.own : .ambiguous(type.stable)
    let (path, ownPath) = (type.path, own.name.path)
    let successors = rivals.filter { $0.name.path == path }
    if path == ownPath {
      if !successors.isEmpty { return .against(successors) }
      // A client cannot tell a module that was renamed from one that it lacks.
      let isShared = origins.contains { $0.type?.path == path && $0.type?.stable != type.stable }
      return isClient && isShared ? .byFit(doubt, otherwise: .other) : .always(.own)
    }
    let isOwnEmitted = origins.contains { $0.type?.path == ownPath }
    if !successors.isEmpty || isClient && isOwnEmitted { return .always(.other) }
    // The type may have moved into another, or out of it.
    let isNested = zip(path.reversed(), ownPath.reversed()).allSatisfy(==)
    let hasSiblings = origins.contains { ![nil, path, ownPath].contains($0.type?.path) }
    if isNested, !hasSiblings { return rivals.isEmpty ? .always(.own) : .against(rivals) }
    return .byFit(doubt, otherwise: origin.isNamedEvent && isAlone ? .own : .other)
  }

  private func hasOtherArguments(_ type: TypeName) -> Bool {
    type.path != own.name.path
      || zip(type.parts, own.name.parts).contains { part, ownPart in
        part != ownPart && TypeName.linkedTypes(like: part).contains { TypeName($0).stable == part }
      }
  }

  /// The rule for the events of release 0.3.0.
  private func ruleWithoutType() -> Rule {
    if !origin.isNamedEvent, let rival = rivalWithUnknownFields() {
      return .always(.ambiguous(rival))
    }
    return rivals.isEmpty ? .always(.own) : .against(rivals)
  }

  /// Another type of the name that is generic, or that only the nodes have.
  private func rivalWithUnknownFields() -> String? {
    let emitted = origins.filter { !$0.isNamedEvent }.compactMap(\.type)
    let linked = ([own] + rivals).map(\.name.path)
    let areSeveral = Set(emitted.map(\.path)).count > 1
    let absent = emitted.first {
      !linked.contains($0.path) && ($0.isGeneric || isClient && areSeveral)
    }
    if let absent { return absent.stable }
    guard own.name.isGeneric else { return nil }
    // `Changed<Order.Line>` and `Changed<Refund.Line>` are both `Changed<Line>`.
    for part in own.name.parts.dropFirst() {
      let names = TypeName.linkedTypes(like: part).filter { $0 is any Codable.Type }
        .map { TypeName($0).stable }
      if let other = names.first(where: { $0 != part }) { return "\(origin.name) of \(other)" }
    }
    return nil
  }
}
