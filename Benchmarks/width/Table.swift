import Foundation

/// One use of a feature, which callers repeat until a turn ends.
struct Operation: Sendable {
  let name: String
  /// The keys, rows or commands of one use. A figure is per item.
  var items = 1
  /// Gets a number that no other use has.
  let run: @Sendable (Int) async throws -> Void

  init(_ name: String, items: Int = 1, _ run: @escaping @Sendable (Int) async throws -> Void) {
    self.name = name
    self.items = items
    self.run = run
  }
}

struct WrongResult: Error {
  let place: String
}

func expect(_ isRight: Bool, file: String = #fileID, line: Int = #line) throws(WrongResult) {
  if !isRight { throw WrongResult(place: "\(file):\(line)") }
}

/// Times features beside a plain operation in alternating turns, and prints a JSON line for each.
struct Table {
  private struct Row: Encodable {
    let area, interface, feature, plain: String
    /// The CPU microseconds of this process per item, in each turn.
    let turns, plainTurns: [Double]
  }

  let area: String
  let interface: String
  let options: Options

  func compare(callers: Int = 16, _ plain: Operation, _ features: [Operation]) async throws {
    let features = features.filter { options.includes("\(area) \(interface) \($0.name)") }
    if features.isEmpty { return }
    let operations = [plain] + features
    var turns = operations.map { _ in [Double]() }
    // The first round warms up.
    for round in 0...options.rounds {
      let order = Array(operations.indices)
      for index in round.isMultiple(of: 2) ? order : order.reversed() {
        let cost = try await turn(operations[index], callers: callers)
        if round > 0 { turns[index].append(cost) }
      }
    }
    for (feature, costs) in zip(features, turns.dropFirst()) {
      let row = Row(
        area: area, interface: interface, feature: feature.name, plain: plain.name, turns: costs,
        plainTurns: turns[0])
      try FileHandle.standardOutput.write(contentsOf: JSONEncoder().encode(row) + [10])
    }
  }

  private func turn(_ operation: Operation, callers: Int) async throws -> Double {
    let first = Int(DispatchTime.now().uptimeNanoseconds)
    let (began, end) = (clock(), ContinuousClock.now + options.turn)
    let uses = try await withThrowingTaskGroup { group in
      for caller in 0..<callers {
        group.addTask {
          var count = 0
          repeat {
            try await operation.run(first + count * callers + caller)
            count += 1
          } while ContinuousClock.now < end
          return count
        }
      }
      return try await group.reduce(0, +)
    }
    return Double(clock() - began) / Double(uses * operation.items)
  }
}

/// Calls `body` for each number below `count`, many at a time.
func fill(_ count: Int, _ body: @escaping @Sendable (Int) async throws -> Void) async throws {
  try await withThrowingDiscardingTaskGroup { group in
    for caller in 0..<200 {
      group.addTask {
        for number in stride(from: caller, to: count, by: 200) { try await body(number) }
      }
    }
  }
}

/// A record as apps have them; about 100 bytes.
struct Order: Codable, Equatable {
  var id: Int
  var customer = "a customer with a name"
  var placed = Date(timeIntervalSince1970: 1_700_000_000)
  var price = 19.99
  var isPaid = false
  var tags = ["gift", "express"]
}
