import CycladesReplicated

/// The items in stock, by product. Each shard has a `Stock` of its own products.
struct Stock: ReplicatedState, Codable {
  enum Command: Codable {
    case receive(String, count: UInt16)
    case sell(String)
  }
  struct SoldOut: Error, Codable {}

  var counts: [String: Int] = [:]

  /// Returns how many items of the product are left.
  mutating func apply(_ command: Command, _ context: ApplyContext) throws(SoldOut) -> Int {
    switch command {
    case .receive(let product, let count):
      counts[product, default: 0] += Int(count)
      return answer(product)
    case .sell(let product):
      guard answer(product) > 0 else { throw SoldOut() }
      counts[product, default: 0] -= 1
      return answer(product)
    }
  }
}

extension Stock: QueryableState {
  func answer(_ product: String) -> Int { counts[product, default: 0] }
}
