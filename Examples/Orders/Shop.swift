import CycladesReplicated

struct Paid: Codable { var order: Int }
struct Expired: Codable { var order: Int }

struct Shop: ReplicatedState, Codable {
  enum Command: Codable {
    case place(payWithin: Duration)
    case pay(Int)
    case expire(Int)
  }
  var lastOrder = 0
  var unpaid: Set<Int> = []

  /// Returns the number of the order.
  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    switch command {
    case .place(let delay):
      lastOrder += 1
      unpaid.insert(lastOrder)
      context.schedule(Command.expire(lastOrder), after: delay, name: "order-\(lastOrder)")
      return lastOrder
    case .pay(let order):
      context.cancelTimer("order-\(order)")
      if unpaid.remove(order) != nil { context.emit(Paid(order: order)) }
      return order
    case .expire(let order):
      if unpaid.remove(order) != nil { context.emit(Expired(order: order)) }
      return order
    }
  }
}

extension Paid: NamedEvent {
  static let eventName = "Settled"  // the type's former name
}
