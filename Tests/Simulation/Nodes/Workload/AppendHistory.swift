/// A history of transactions over several keys, and its check for strict serializability.
///
/// Each key is a list, to which transactions append unique values. Any read then reveals the order of
/// all earlier writes, so the dependencies between transactions need no search. The history is strictly
/// serializable if they have no cycle, together with real time and the order of each connection.
/// (Kingsbury and Alvaro, "Elle: Inferring isolation anomalies from experimental observations", 2020.)
package struct AppendHistory {
  package enum Operation {
    /// With the length of the list afterwards, if that is known.
    case append(key: Int, value: Int, length: Int?)
    case read(key: Int, values: [Int])
  }

  package enum Outcome { case done, notDone, unknown }

  private struct Transaction {
    let connection: Int
    let call: Int
    var end = Int.max
    var outcome = Outcome.unknown
  }

  /// An operation: its transaction, and its position in that.
  private struct Place {
    let (transaction, index): (Int, Int)
  }

  private struct List {
    /// The values by position, as far as they are known.
    var order: [Int?] = []
    var writers: [Int: Place] = [:]
    var readers: [(place: Place, length: Int)] = []
  }

  private var transactions: [Transaction] = []
  private var lists: [Int: List] = [:]
  private var clock = 0
  private var anomaly: String?

  package init() {}

  package func count(of outcome: Outcome) -> Int { transactions.count { $0.outcome == outcome } }

  /// Records the call of a transaction. Those of one connection must take effect in this order.
  package mutating func begin(connection: Int) -> Int {
    clock += 1
    transactions.append(Transaction(connection: connection, call: clock))
    return transactions.count - 1
  }

  package mutating func end(_ number: Int, _ outcome: Outcome, _ operations: [Operation]) {
    clock += 1
    transactions[number].outcome = outcome
    if outcome == .done { transactions[number].end = clock }
    for (index, operation) in operations.enumerated() {
      let place = Place(transaction: number, index: index)
      switch operation {
      case .append(let key, let value, let length):
        lists[key, default: List()].writers[value] = place
        if let length { observe(value, at: length - 1, of: key) }
      case .read(let key, let values):
        lists[key, default: List()].readers.append((place, values.count))
        for (position, value) in values.enumerated() { observe(value, at: position, of: key) }
      }
    }
  }

  private mutating func observe(_ value: Int, at position: Int, of key: Int) {
    while lists[key]!.order.count <= position { lists[key]!.order.append(nil) }
    if let other = lists[key]!.order[position], other != value {
      anomaly =
        anomaly
        ?? "lost write: key \(key) has had both \(other) and \(value) at position \(position)"
    }
    lists[key]!.order[position] = value
  }

  /// Describes an anomaly; `nil` if the history is strictly serializable. All transactions must have ended.
  ///
  /// - Complexity: O(*n* log *n*) for *n* operations on short lists.
  package func check() -> String? {
    if let anomaly { return anomaly }
    var isCommitted = transactions.map { $0.outcome == .done }
    let lists = lists.sorted { $0.key < $1.key }
    for (key, list) in lists {
      let values = list.order.compactMap(\.self)
      if Set(values).count < values.count { return "duplicate write: key \(key) has \(values)" }
      for value in values {
        guard let writer = list.writers[value]?.transaction,
          transactions[writer].outcome != .notDone
        else {
          return "aborted read: key \(key) has \(value), which nobody has written"
        }
        isCommitted[writer] = true
      }
      let possible = list.writers.values.count { transactions[$0.transaction].outcome != .notDone }
      if list.order.count > possible {
        return "duplicate write: key \(key) is longer than its \(possible) appends"
      }
    }
    var graph = DependencyGraph(count: transactions.count)
    for (key, list) in lists { add(list, key, isCommitted, to: &graph) }
    addOrderOfCalls(to: &graph)
    return graph.cycle().map { "cycle: \($0)" }
  }

  private func add(_ list: List, _ key: Int, _ isCommitted: [Bool], to graph: inout DependencyGraph)
  {
    func order(_ first: Place, _ second: Place) {
      if first.transaction == second.transaction, first.index < second.index { return }
      graph.add(first.transaction, before: second.transaction, .key(key))
    }
    let writers = list.order.map { $0.flatMap { list.writers[$0] } }
    let known = writers.compactMap(\.self)
    for (first, second) in zip(known, known.dropFirst()) { order(first, second) }
    // Appends that nobody has seen, of transactions that others of their appends prove committed.
    let unseen = list.writers.filter { isCommitted[$1.transaction] && !list.order.contains($0) }
      .values
    for (reader, length) in list.readers {
      if length > 0, let writer = writers[length - 1] { order(writer, reader) }
      for writer in writers[length...].compactMap(\.self).prefix(1) + unseen {
        order(reader, writer)
      }
    }
  }

  /// Adds real time through a chain of moments, which takes a linear number of edges.
  private func addOrderOfCalls(to graph: inout DependencyGraph) {
    var ends = transactions.indices.sorted { transactions[$0].end < transactions[$1].end }[...]
    var (moment, previous) = (graph.addMoment(), [Int: Int]())
    for (number, transaction) in transactions.enumerated() {
      while let ended = ends.first, transactions[ended].end < transaction.call {
        let next = graph.addMoment()
        graph.add(moment, before: next, .time)
        graph.add(ends.removeFirst(), before: next, .time)
        moment = next
      }
      graph.add(moment, before: number, .time)
      // One of unknown outcome may take effect at any later time.
      guard transaction.outcome == .done,
        let earlier = previous.updateValue(number, forKey: transaction.connection)
      else { continue }
      graph.add(earlier, before: number, .connection)
    }
  }
}
