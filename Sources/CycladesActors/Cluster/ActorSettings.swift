/// The optional declarations of a ``DurableActor`` whose type Swift may infer.
///
/// Each has an associated type, so that a declaration of any type is seen. One that cannot be used is
/// refused at the start.
public protocol ActorSettings {
  /// An array of ``ActorIndex`` values.
  associatedtype Indexes = [any AnyActorIndex]
  /// An array or a set of strings.
  associatedtype ReadOnlyMethods = Set<String>?
  /// An integer.
  associatedtype ConcurrentMethodsMax = Int

  /// The indexes by which actors of this type are found.
  static var indexes: Indexes { get }

  /// The methods, as in `count(of:)`, that do not store a new actor if they leave it as it is. Any
  /// other stores its state, so that a later change of the initial value does not affect it.
  static var readOnlyMethods: ReadOnlyMethods { get }

  /// The most methods of this type that run at once on a node. The others wait in order, which does not
  /// count towards ``ActorOptions/methodTimeout``.
  static var concurrentMethodsMax: ConcurrentMethodsMax { get }
}

extension ActorSettings {
  /// None.
  public static var indexes: [any AnyActorIndex] { [] }
  /// None.
  public static var readOnlyMethods: Set<String>? { nil }
  /// No limit.
  public static var concurrentMethodsMax: Int { .max }
}

/// A type's ``ActorSettings`` in the form that the runtime uses.
struct DeclaredSettings {
  let indexes: [any AnyActorIndex]
  /// `nil` if the type does not say.
  let readOnlyMethods: Set<String>?
  let concurrentMethodsMax: Int
  /// What is wrong with the declarations, as a predicate of the type.
  let problem: String?

  init<Actor: ActorSettings>(_: Actor.Type) {
    let indexes = (Actor.indexes as Actor.Indexes) as? [any AnyActorIndex]
    let names: Actor.ReadOnlyMethods = Actor.readOnlyMethods
    let limit = (Actor.concurrentMethodsMax as Actor.ConcurrentMethodsMax) as? any BinaryInteger
    self.indexes = indexes ?? []
    readOnlyMethods = names as? Set<String> ?? (names as? [String]).map { Set($0) }
    concurrentMethodsMax = limit.map { Int(clamping: $0) } ?? 0
    if indexes == nil {
      problem = "declares `indexes` as \(Actor.Indexes.self); make it an array of ActorIndex values"
    } else if readOnlyMethods == nil, Actor.ReadOnlyMethods.self != Set<String>?.self {
      problem =
        "declares `readOnlyMethods` as \(Actor.ReadOnlyMethods.self); make it an array of strings"
    } else if concurrentMethodsMax < 1 {
      problem = "needs a positive integer as `concurrentMethodsMax`"
    } else {
      problem = nil
    }
  }
}
