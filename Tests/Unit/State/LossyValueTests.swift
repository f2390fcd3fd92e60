import CycladesState
import Testing

private class Price: Codable, @unchecked Sendable { var cents = 1000 }
private final class ReducedPrice: Price, @unchecked Sendable {}

/// Keeps the class of its price, and whether its note is cleared or left alone.
private struct Faithful: Codable {
  var price: Price
  var note: String??

  private enum CodingKeys: CodingKey { case price, isReduced, note }

  init(price: Price, note: String??) {
    self.price = price
    self.note = note
  }

  init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    let isReduced = try fields.decode(Bool.self, forKey: .isReduced)
    price =
      try isReduced
      ? fields.decode(ReducedPrice.self, forKey: .price) : fields.decode(Price.self, forKey: .price)
    note = fields.contains(.note) ? .some(try fields.decode(String?.self, forKey: .note)) : .none
  }

  func encode(to encoder: any Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(price is ReducedPrice, forKey: .isReduced)
    try fields.encode(price, forKey: .price)
    try fields.encodeIfPresent(note, forKey: .note)
  }
}

private struct Counter<Command: Codable & Sendable>: ReplicatedState, Codable {
  var count = 0

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    count += 1
    return count
  }
}

private struct Shop: ReplicatedState, Codable {
  enum Command: Codable { case store, emit, schedule, give, fire(Price) }
  var prices: [Price] = []

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Price {
    switch command {
    case .store: prices.append(ReducedPrice())
    case .emit: context.emit([Price(), ReducedPrice()])
    case .schedule: context.schedule(Command.fire(ReducedPrice()), after: .seconds(1), name: "t")
    case .give: return ReducedPrice()
    case .fire: break
    }
    return Price()
  }
}

private struct Unsigned: ReplicatedState, Codable {
  static let appVersion: UInt32 = 2
  func apply(_ command: Int, _ context: ApplyContext) {}
}

private struct AlwaysDue: ReplicatedState, Codable {
  var nextDeadline: UInt64 { 1 }
  func apply(_ command: Int, _ context: ApplyContext) {}
}

@Suite struct LossyValueTests {
  private struct Patch: Codable { var phone: String?? }

  private func refusal(of command: some Codable & Sendable) async -> String? {
    func propose<Command: Codable & Sendable>(_ command: Command) async throws {
      try await Replicated.inMemory(Counter<Command>()).propose(command)
    }
    do { try await propose(command) } catch { return "\(error)" }
    return nil
  }

  @Test func aNestedNilIsRefusedWhereverItIs() async {
    #expect(await refusal(of: Patch(phone: .some(nil)))?.contains("\"phone\"") == true)
    #expect(await refusal(of: String??.some(nil))?.contains(".some(nil)") == true)
    #expect(await refusal(of: [Int??.some(nil)])?.contains(".some(nil)") == true)
    #expect(await refusal(of: ["a": [Patch(phone: .some(nil))]])?.contains("phone") == true)
    #expect(await refusal(of: [Patch??.some(nil)])?.contains(".some(nil)") == true)
  }

  @Test func aSubclassIsRefused() async {
    #expect(await refusal(of: [Price(), ReducedPrice()])?.contains("ReducedPrice") == true)
  }

  @Test(arguments: [Shop.Command.store, .emit, .schedule, .give])
  private func whatApplyMakesIsNotLostSilently(command: Shop.Command) async {
    let error = await #expect(throws: (any Error).self) {
      try await Replicated.inMemory(Shop()).propose(command)
    }
    #expect("\(error as Any)".contains("class"))
  }

  @Test func aDeclarationOfAnotherTypeIsRefused() {
    let version = #expect(throws: ReplicationError.self) { try Unsigned().checkInitial() }
    #expect(version?.message.contains("appVersion` would be ignored") == true)
    let deadline = #expect(throws: ReplicationError.self) { try AlwaysDue().checkInitial() }
    #expect(deadline?.message.contains("nextDeadline` would be ignored") == true)
  }

  @Test func whatSurvivesIsAccepted() async {
    #expect(await refusal(of: [Patch(phone: nil), Patch(phone: "555")]) == nil)
    #expect(await refusal(of: ["a": Patch?.none]) == nil)
    #expect(await refusal(of: [Int?.none, 1]) == nil)
    #expect(await refusal(of: [Price()]) == nil)
    #expect(await refusal(of: Faithful(price: ReducedPrice(), note: .some(nil))) == nil)
  }

  @Test func aKeyIsRefusedForAnotherCommand() async throws {
    let counter = Replicated.inMemory(Counter<Int>())
    #expect(try await counter.propose(5, idempotencyKey: "k") == 1)
    let error = await #expect(throws: ReplicationError.self) {
      try await counter.propose(6, idempotencyKey: "k")
    }
    #expect(error?.code == .notDone && error?.message.contains("another command") == true)
    #expect(try await counter.propose(5, idempotencyKey: "k") == 1)
  }
}
