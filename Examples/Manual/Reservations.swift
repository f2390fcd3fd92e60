import CycladesActors

struct SeatTaken: Error, Codable {}

distributed actor Seat: DurableActor {
  typealias ActorSystem = ActorCluster
  /// The order that has reserved it.
  var state: String?

  distributed func reserve(for order: String) async throws {
    guard state ?? order == order else { throw SeatTaken() }
    state = order
    try await schedule("check", after: .seconds(60)) { try await $0.check() }
  }

  distributed func check() async throws {
    guard let order = state else { return }
    try await send(to: Booking.self, order) { try await $0.settle(seat: key) }
  }

  distributed func release(by order: String) { if state == order { state = nil } }
}

distributed actor Booking: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var seats: [String] = [], isAbandoned = false }
  var state = State()

  distributed func book(_ seats: [String]) async throws {
    guard !state.isAbandoned else { throw SeatTaken() }
    for seat in seats { try await actorSystem.actor(Seat.self, seat).reserve(for: key) }
    state.seats += seats
  }

  /// Runs in this actor's turn, so `book` has committed by now or never will.
  distributed func settle(seat: String) async throws {
    if state.seats.contains(seat) { return }
    state.isAbandoned = true
    try await send(to: Seat.self, seat) { try await $0.release(by: key) }
  }
}
