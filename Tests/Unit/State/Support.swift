import CycladesState

func encoded<Value: Codable & Sendable>(_ value: Value) throws -> [UInt8] {
  try StateCodec<Value>.codable().encode(value)
}

func decoded<Value: Codable & Sendable>(
  _ bytes: [UInt8], as type: Value.Type = Value.self, dropping: Set<String> = []
) throws -> Value {
  try StateCodec<Value>.codable(dropping: dropping).decode(bytes)
}

func roundTrips<Value: Codable & Sendable & Equatable>(_ value: Value) throws -> Bool {
  try decoded(encoded(value)) == value
}

/// The error that `body` throws, if it has this type.
func thrown<Failure: Error>(_ type: Failure.Type, _ body: () throws -> Any) -> Failure? {
  do { _ = try body() } catch { return error as? Failure }
  return nil
}

func thrown<Failure: Error>(_ type: Failure.Type, _ body: () async throws -> some Any) async
  -> Failure?
{
  do { _ = try await body() } catch { return error as? Failure }
  return nil
}

struct Ledger: ReplicatedState, Codable, Equatable {
  enum Command: Codable { case add(String, amount: Int) }
  enum Refusal: Error, Codable, Equatable { case negative(balance: Int) }

  var accounts: [String: Int] = [:]

  mutating func apply(_ command: Command, _ context: ApplyContext) throws(Refusal) -> Int {
    guard case .add(let name, let amount) = command else { return 0 }
    let balance = accounts[name, default: 0]
    guard balance + amount >= 0 else { throw .negative(balance: balance) }
    accounts[name] = balance + amount
    return balance + amount
  }
}

extension TypedMachine {
  @discardableResult
  func apply(bytes: [UInt8], slot: UInt64) -> [UInt8] {
    var reply = Reply()
    apply(bytes.rawSpan, ApplyContext(group: 3, slot: slot, time: 0), reply: &reply)
    return reply.bytes
  }

  @discardableResult
  func run(_ command: State.Command, slot: UInt64 = 1) throws -> State.Output {
    let coder = CommandCoder<State>()
    return try coder.output(from: apply(bytes: coder.encode(command), slot: slot))
  }

  func restore(_ parts: some Sequence<[UInt8]>) throws {
    for part in parts { try restore(part.rawSpan) }
  }
}

func parts(of source: any SnapshotSource, byteCount: Int = 100) -> [[UInt8]] {
  var (source, part, parts) = (source, Reply(), [[UInt8]]())
  while source.next(into: &part, byteCountTarget: byteCount) {
    parts.append(part.bytes)
    part.removeAll()
  }
  return parts
}
