import CycladesPlanted
import CycladesState

/// An ``ActorIndex`` of any values, for ``ActorSettings/indexes``.
public protocol AnyActorIndex: Sendable {
  /// Unique among the indexes of its actor type.
  var name: String { get }
}

/// Finds the stored actors of a type by a value of their state, with
/// ``ActorCluster/keys(where:is:)`` and ``ActorCluster/keys(where:in:descending:)``.
///
/// ```swift
/// distributed actor User: DurableActor {
///   typealias ActorSystem = ActorCluster
///   struct State: Codable { var email: String? }
///   static let email = ActorIndex<User, String>("email", unique: true) { $0.email }
///   static let indexes = [email]
///   var state = State()
///   distributed func setEmail(_ email: String) { state.email = email }
/// }
/// ```
///
/// An index commits with the state. One that a release adds is filled in the background.
public struct ActorIndex<Actor: DurableActor, Value: IndexValue>: AnyActorIndex {
  /// Unique among the indexes of its actor type.
  public let name: String
  let id: IndexID
  let coding: SortableCoding<Value>?
  let replaced: (any AnyActorIndex)?
  private let value: @Sendable (String, Actor.State) -> Value?

  /// Declares an index, which must also be listed in ``ActorSettings/indexes``.
  ///
  /// - Parameters:
  ///   - name: Is stored. Choose a new one whenever `value` gives other results for the same states.
  ///   - unique: Whether a method fails with `duplicateValue` if another actor has its new value.
  ///   - replacing: The index of the previous release, with its name and closure. It stays enforced, and
  ///     answers the queries of this one until that is complete.
  ///   - value: Depends only on the state; `nil` leaves the actor out. A value has at most 1,024 bytes.
  public init(
    _ name: String, unique: Bool = false, replacing: (any AnyActorIndex)? = nil,
    _ value: @escaping @Sendable (Actor.State) -> Value?
  ) {
    self.init(name, unique: unique, replacing: replacing) { _, state in value(state) }
  }

  /// Declares an index whose value also depends on the actor's key.
  public init(
    _ name: String, unique: Bool = false, replacing: (any AnyActorIndex)? = nil,
    _ value: @escaping @Sendable (_ key: String, Actor.State) -> Value?
  ) {
    replaced = replacing
    self.name = name
    self.value = value
    coding = SortableCoding.make()
    id = IndexID(type: Actor.typeName, name: name, kind: coding?.kind ?? "", isUnique: unique)
  }
}

private protocol DefinedIndex {
  var id: IndexID { get }
  var replaced: (any AnyActorIndex)? { get }
  /// An `IndexDefinitions.Definition` for the state of its actor.
  func definition(for actor: Any.Type) -> Any?
}

extension ActorIndex: DefinedIndex {
  fileprivate func definition(for actor: Any.Type) -> Any? {
    guard actor == Actor.self, let coding else { return nil }
    return IndexDefinitions<Actor>.Definition(index: .init(id: id, name: name)) {
      key, state, output in
      guard let value = value(key, state) else { return }
      let start = output.beginSized()
      output.append(littleEndian: id.rawValue)
      coding.append(value, &output)
      output.endSized(at: start)
    }
  }
}

/// The indexes of one type of actor.
struct IndexDefinitions<Actor: DurableActor>: Sendable {
  fileprivate struct Definition: Sendable {
    let index: IndexCatalog.Index
    let append: @Sendable (String, Actor.State, inout Reply) -> Void
  }

  /// Sorted by ID.
  private let all: [Definition]
  /// What is wrong with the declarations, as a predicate of the type.
  let problem: String?

  private static var countMax: Int { 32 }
  private static var stringBytesMax: Int { 1024 }

  init() {
    var declared = DeclaredSettings(Actor.self).indexes
    var position = 0
    while !planted("dropsReplacedIndex"), position < declared.count {
      if let old = (declared[position] as? any DefinedIndex)?.replaced,
        case let id = (old as? any DefinedIndex)?.id,
        !declared.contains(where: { ($0 as? any DefinedIndex)?.id == id })
      {
        declared.append(old)
      }
      position += 1
    }
    let found = declared.map {
      ($0 as? any DefinedIndex)?.definition(for: Actor.self) as? Definition
    }
    all = found.compactMap(\.self).sorted { $0.index.id < $1.index.id }
    if let foreign = found.firstIndex(where: { $0 == nil }) {
      problem =
        "lists the index \"\(declared[foreign].name)\", which is of another actor type, or of values "
        + "that are not supported. An enum needs raw values"
    } else if Set(declared.map(\.name)).count < declared.count {
      problem = "has two indexes of the same name"
    } else if declared.count > Self.countMax
      || declared.contains(where: { $0.name.utf8.count > 255 })
    {
      problem = "may have at most \(Self.countMax) indexes, whose names have at most 255 bytes"
    } else {
      problem = nil
    }
  }

  var isEmpty: Bool { all.isEmpty }
  var indexes: [IndexCatalog.Index] { all.map(\.index) }

  /// The entries of a state, which are not checked yet.
  func values(of state: Actor.State, _ key: String) -> IndexEntries {
    if isEmpty { return IndexEntries() }
    var output = Reply()
    output.reserve(64)

    for definition in all { definition.append(key, state, &output) }
    return IndexEntries(bytes: SmallBytes(output.bytes))
  }

  /// Runs the closures of only these indexes.
  func values(of state: Actor.State, _ key: String, in chosen: [IndexID]) -> IndexEntries {
    var output = Reply()
    for definition in all where chosen.contains(definition.index.id) {
      definition.append(key, state, &output)
    }
    return IndexEntries(bytes: SmallBytes(output.bytes))
  }

  func subject(_ id: IndexID) -> String {
    "its value for the index \"\(all.first { $0.index.id == id }?.index.name ?? "")\""
  }

  /// The values that cannot be indexed.
  func failures(in entries: IndexEntries) -> [IndexFailure] {
    var failures: [IndexFailure] = []
    entries.forEach { entry in
      // Without the ID, and the end of a string.
      let byteCount = entry.byteCount - 10
      guard entry.byteCount == 8 || byteCount > Self.stringBytesMax else { return }
      let id = IndexID(of: entry)
      let flaw =
        byteCount < 0
        ? "is NaN, which has no order"
        : "has \(byteCount) bytes, above the limit of 1,024; index a prefix or a hash"
      failures.append(
        IndexFailure(
          index: id, code: byteCount < 0 ? .coding : .tooLarge, reason: "\(subject(id)) \(flaw)"))
    }
    return failures
  }
}

extension IndexEntries {
  func without(_ failures: [IndexFailure]) -> IndexEntries {
    if failures.isEmpty { return self }
    let failed = failures.map(\.index)
    return filter { !failed.contains(IndexID(of: $0)) }
  }

  func filter(_ isKept: (RawSpan) -> Bool) -> IndexEntries {
    var output = Reply()
    forEach { if isKept($0) { output.append(sized: $0) } }
    return IndexEntries(bytes: SmallBytes(output.bytes))
  }
}
