/// Which transactions must precede which.
struct DependencyGraph {
  enum Reason {
    case key(Int)
    case time, connection
  }

  /// The nodes from this one on are moments of real time.
  private let transactionCount: Int
  private var successors: [[(node: Int, reason: Reason)]]

  init(count: Int) { (transactionCount, successors) = (count, Array(repeating: [], count: count)) }

  mutating func addMoment() -> Int {
    successors.append([])
    return successors.count - 1
  }

  mutating func add(_ first: Int, before second: Int, _ reason: Reason) {
    successors[first].append((second, reason))
  }

  /// Describes a cycle, if there is one.
  func cycle() -> String? {
    enum Mark { case new, open, closed }
    var marks = [Mark](repeating: .new, count: successors.count)
    for root in marks.indices where marks[root] == .new {
      var path = [(node: root, next: 0)]
      while let (node, next) = path.popLast() {
        marks[node] = next < successors[node].count ? .open : .closed
        if marks[node] == .closed { continue }
        path.append((node, next + 1))
        let target = successors[node][next].node
        if marks[target] == .open { return shortestCycle(through: target) }
        if marks[target] == .new { path.append((target, 0)) }
      }
    }
    return nil
  }

  private func shortestCycle(through start: Int) -> String {
    var (queue, cameFrom) = ([start][...], [Int: (node: Int, reason: Reason)]())
    while cameFrom[start] == nil, let node = queue.popFirst() {
      for (next, reason) in successors[node] where cameFrom[next] == nil {
        cameFrom[next] = (node, reason)
        queue.append(next)
      }
    }
    var (steps, node) = ([String](), start)
    repeat {
      let (previous, reason) = cameFrom[node]!
      if previous < transactionCount { steps.append("T\(previous) precedes by \(reason)") }
      node = previous
    } while node != start
    return steps.reversed().joined(separator: ", ")
  }
}
