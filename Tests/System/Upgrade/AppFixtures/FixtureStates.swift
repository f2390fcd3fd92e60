// The states in the fixtures. Their writer and FixtureTests share this file.
import CycladesReplicated

/// Uses timers and events.
struct FixtureOrders: ReplicatedState, Codable {
  enum Command: Codable { case place(Int), pay(Int), expire(Int) }
  enum Order { struct Booked: Codable { var number: Int } }
  // Release 0.3.0 stores both under the name "Issued".
  enum Invoice { struct Issued: Codable { var number: Int } }
  enum Receipt { struct Issued: Codable { var number: Int } }

  var placed: [Int] = []
  var expired: [Int] = []

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    switch command {
    case .place(let number):
      placed.append(number)
      context.emit(Order.Booked(number: number))
      context.emit(Invoice.Issued(number: number))
      context.schedule(Command.expire(number), after: .seconds(3600), name: "\(number)")
    case .pay(let number):
      context.emit(Receipt.Issued(number: number))
      context.cancelTimer("\(number)")
    case .expire(let number):
      expired.append(number)
    }
    return placed.count
  }
}

/// Release 0.3.0 writes its snapshot, and cannot read it: `schema` is encoded but not decoded.
struct FixtureLedger: ReplicatedState, Codable {
  struct Entry: Codable {
    enum CodingKeys: CodingKey { case schema, size }
    let schema = 1
    var size: Int
  }
  var entries: [Entry] = []

  mutating func apply(_ size: Int, _ context: ApplyContext) { entries.append(Entry(size: size)) }
}
