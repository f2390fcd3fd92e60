import CycladesPaxos

/// A map by node for the per-message paths, where a binary search among a few nodes takes a
/// fraction of the time of `Dictionary`'s hashing.
struct NodeTable<Value> {
  /// In ascending order.
  private(set) var keys: [NodeID] = []
  private var values: [Value] = []

  subscript(node: NodeID) -> Value? {
    get {
      let (index, isFound) = search(node)
      return isFound ? values[index] : nil
    }
    set {
      let (index, isFound) = search(node)
      if isFound {
        keys.remove(at: index)
        values.remove(at: index)
      }
      guard let newValue else { return }
      keys.insert(node, at: index)
      values.insert(newValue, at: index)
    }
  }

  private func search(_ node: NodeID) -> (index: Int, isFound: Bool) {
    var (low, high) = (0, keys.count)
    while low < high {
      let middle = (low + high) / 2
      if keys[middle].rawValue == node.rawValue { return (middle, true) }
      if keys[middle] < node { low = middle + 1 } else { high = middle }
    }
    return (low, false)
  }
}
