import CycladesActors

enum BillStatus: String, Codable, IndexValue {
  case open, paid

  init(of amount: Int) { self = amount % 2 == 0 ? .paid : .open }
}

/// What `ReadSimulation` does with either release's type. A key is a tenant of one letter and a number.
protocol BillRelease: DurableActor {
  static var latest: ActorIndex<Self, IndexPair<String, Int>> { get }
  static var status: ActorIndex<Self, BillStatus> { get }
  /// `nil` if the state's lines do not end with it.
  static func amount(of state: State) -> Int?
  static func change(_ state: inout State, to amount: Int)
  static func call(_ bill: Self, _ amount: Int?) async throws
}

distributed actor OldBill: BillRelease {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var amount = 0, lines = DurableArray<Int>() }
  static let typeName = "Bill"
  static let latest = ActorIndex<OldBill, IndexPair<String, Int>>("latest") {
    IndexPair(String($0.prefix(1)), $1.amount)
  }
  static let status = ActorIndex<OldBill, BillStatus>("status") { BillStatus(of: $0.amount) }
  static let indexes: [any AnyActorIndex] = [latest, status]
  var state = State()

  distributed func set(_ amount: Int?) async throws {
    if let amount { Self.change(&state, to: amount) } else { try await deleteAndReset() }
  }

  static func amount(of state: State) -> Int? {
    state.lines.last == state.amount ? state.amount : nil
  }
  static func call(_ bill: OldBill, _ amount: Int?) async throws { try await bill.set(amount) }

  /// Some states grow beyond a page.
  static func change(_ state: inout State, to amount: Int) {
    state.amount = amount
    state.lines.append(contentsOf: repeatElement(amount, count: amount % 5 == 0 ? 40 : 1))
  }
}

distributed actor Bill: BillRelease {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var cents = 0, lines = DurableArray<Int>() }
  static let stateCodec = StateCodec<State>.codable()
    .migrating(from: OldBill.State.self, untilAppVersion: 2) {
      State(cents: $0.amount, lines: $0.lines)
    } back: {
      OldBill.State(amount: $0.cents, lines: $0.lines)
    }
  static let latest = ActorIndex<Bill, IndexPair<String, Int>>("latest") {
    IndexPair(String($0.prefix(1)), $1.cents)
  }
  static let status = ActorIndex<Bill, BillStatus>("status") { BillStatus(of: $0.cents) }
  static let indexes: [any AnyActorIndex] = [latest, status]
  static let pipelinesCalls = true
  var state = State()

  distributed func set(_ amount: Int?) async throws {
    if let amount { Self.change(&state, to: amount) } else { try await deleteAndReset() }
  }

  static func amount(of state: State) -> Int? {
    state.lines.last == state.cents ? state.cents : nil
  }
  static func call(_ bill: Bill, _ amount: Int?) async throws { try await bill.set(amount) }

  static func change(_ state: inout State, to amount: Int) {
    var old = OldBill.State(amount: state.cents, lines: state.lines)
    OldBill.change(&old, to: amount)
    state = State(cents: old.amount, lines: old.lines)
  }
}

/// The release after the migration's code has gone.
distributed actor FinalBill: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Bill"
  static let latest = ActorIndex<FinalBill, IndexPair<String, Int>>("latest") {
    IndexPair(String($0.prefix(1)), $1.cents)
  }
  static let status = ActorIndex<FinalBill, BillStatus>("status") { BillStatus(of: $0.cents) }
  static let indexes: [any AnyActorIndex] = [latest, status]
  var state = Bill.State()

  distributed func set(_ amount: Int?) async throws {
    if let amount { Bill.change(&state, to: amount) } else { try await deleteAndReset() }
  }
}

extension FinalBill: BillRelease {
  static func amount(of state: State) -> Int? { Bill.amount(of: state) }
  static func change(_ state: inout State, to amount: Int) { Bill.change(&state, to: amount) }
  static func call(_ bill: FinalBill, _ amount: Int?) async throws { try await bill.set(amount) }
}
