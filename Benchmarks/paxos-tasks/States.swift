import CycladesReplicated
import CycladesReplication

/// Holds the last command and answers OK, like the machine of paxos-replica.
struct LastValue: StateMachine {
  private var value = Reply()

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    value.removeAll()
    value.append(command)
    reply.append("+OK\r\n")
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}

  func snapshot() -> any SnapshotSource { WholeSnapshot(value.bytes) }

  mutating func restore(_ part: RawSpan) throws {
    value.removeAll()
    value.append(part)
  }
}

/// A command of three fields.
struct Transfer: Codable {
  var from: String
  var to: String
  var amount: Int
}

/// A hand-written encoding: `i64 amount, u8 size, from, to`.
extension Transfer {
  func encode(into bytes: inout Reply) {
    bytes.append(littleEndian: amount)
    bytes.append(UInt8(from.utf8.count))
    bytes.append(contentsOf: from.utf8)
    bytes.append(contentsOf: to.utf8)
  }

  var bytes: [UInt8] {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(9 + from.utf8.count + to.utf8.count)
    for index in 0..<8 { bytes.append(UInt8(truncatingIfNeeded: amount >> (8 * index))) }
    bytes.append(UInt8(from.utf8.count))
    bytes.append(contentsOf: from.utf8)
    bytes.append(contentsOf: to.utf8)
    return bytes
  }

  init(_ bytes: RawSpan) {
    let end = 9 + Int(bytes.littleEndianInteger(at: 8, as: UInt8.self) ?? 0)
    amount = bytes.littleEndianInteger() ?? 0
    (from, to) = unsafe bytes.withUnsafeBytes {
      unsafe (
        String(decoding: $0[9..<end], as: UTF8.self), String(decoding: $0[end...], as: UTF8.self)
      )
    }
  }
}

/// A state with the default, Codable encoding.
struct Accounts: ReplicatedState, Codable {
  var balances: [String: Int] = [:]

  mutating func apply(_ transfer: Transfer, _ context: ApplyContext) -> Int {
    balances[transfer.to, default: 0] += transfer.amount
    let balance = balances[transfer.from, default: 0] - transfer.amount
    balances[transfer.from] = balance
    return balance
  }
}

/// The same state with a hand-written codec for its commands.
struct AccountsWithCodec: ReplicatedState, Codable {
  var accounts = Accounts()

  static let commandCodec = StateCodec<Transfer> {
    $0.encode(into: &$1)
  } decode: {
    Transfer($0)
  }

  mutating func apply(_ transfer: Transfer, _ context: ApplyContext) -> Int {
    accounts.apply(transfer, context)
  }
}

/// The same state as a machine of bytes.
struct AccountsInBytes: StateMachine {
  private var accounts = Accounts()

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    reply.append(littleEndian: accounts.apply(Transfer(command), context))
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}

  func snapshot() -> any SnapshotSource {
    WholeSnapshot((try? Accounts.stateCodec.encode(accounts)) ?? [])
  }

  mutating func restore(_ part: RawSpan) throws {
    accounts = try Accounts.stateCodec.decode([UInt8](copying: part))
  }
}
