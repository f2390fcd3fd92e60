import CycladesActors

struct NotInCart: Error, Codable { var item: String }

distributed actor Cart: DurableActor {
  typealias ActorSystem = ActorCluster
  var state: [String: Int] = [:]

  distributed func items() -> [String: Int] { state }

  /// A cart is discarded a week after its last addition.
  distributed func add(_ item: String) async throws -> [String: Int] {
    state[item, default: 0] += 1
    try await schedule("expiry", after: .seconds(7 * 86_400)) { try await $0.discard() }
    return state
  }

  distributed func remove(_ item: String) throws -> [String: Int] {
    guard state.removeValue(forKey: item) != nil else { throw NotInCart(item: item) }
    return state
  }

  distributed func discard() throws { try delete() }
}
