import CycladesActors

struct NotInCart: Error, Codable { var item: String }

distributed actor Cart: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["items()"]
  struct State: Codable {
    var items: [String: Int] = [:]
    var email: String?
  }
  static let email = ActorIndex<Cart, String>("email", unique: true) { $0.email?.lowercased() }
  static let size = ActorIndex<Cart, Int>("size") { $0.items.values.reduce(0, +) }
  static let indexes: [any AnyActorIndex] = [email, size]
  /// The first release stored only the items.
  static let stateCodec = StateCodec<State>.codable().migrating(from: [String: Int].self) {
    State(items: $0)
  }
  var state = State()

  distributed func items() -> [String: Int] { state.items }

  /// A cart is discarded a week after its last addition.
  distributed func add(_ item: String) async throws -> [String: Int] {
    state.items[item, default: 0] += 1
    try await schedule("expiry", after: .seconds(7 * 86_400)) { try await $0.discard() }
    return state.items
  }

  distributed func remove(_ item: String) throws -> [String: Int] {
    guard state.items.removeValue(forKey: item) != nil else { throw NotInCart(item: item) }
    return state.items
  }

  /// Fails with `duplicateValue` if another cart has it.
  distributed func setEmail(_ email: String) { state.email = email }

  distributed func discard() async throws { try await deleteAndReset() }
}
