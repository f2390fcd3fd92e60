import CycladesReplicated
import CycladesReplication

// One state with three encodings of its commands: by hand, by the macro, and by Codable.

/// The work that every machine does.
typealias Accounts = [String: Int]

extension Accounts {
  mutating func open(_ name: String, deposit: Int) -> Int {
    self[name] = deposit
    return deposit
  }

  mutating func transfer(from: String, to: String, amount: Int) -> Int {
    self[to, default: 0] &+= amount
    self[from, default: 0] &-= amount
    return amount
  }
}

func payer(_ number: Int) -> String { number & 1 == 0 ? "alice" : "bob" }

protocol Bank: ReplicatedState, Codable where Output == Int {
  var accounts: Accounts { get }
  static func transfer(_ number: Int) -> Command
}

struct CodableBank: Bank {
  enum Command: Codable {
    case open(String, deposit: Int)
    case transfer(from: String, to: String, amount: Int)
  }

  var accounts = Accounts()

  static func transfer(_ number: Int) -> Command {
    .transfer(from: payer(number), to: "carol", amount: number)
  }

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    switch command {
    case .open(let name, let deposit): accounts.open(name, deposit: deposit)
    case .transfer(let from, let to, let amount):
      accounts.transfer(from: from, to: to, amount: amount)
    }
  }
}

@FastCodable struct MacroBank: Bank {
  @FastCodable enum Command {
    case open(String, deposit: Int)
    case transfer(from: String, to: String, amount: Int)
  }

  var accounts = Accounts()

  static func transfer(_ number: Int) -> Command {
    .transfer(from: payer(number), to: "carol", amount: number)
  }

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    switch command {
    case .open(let name, let deposit): accounts.open(name, deposit: deposit)
    case .transfer(let from, let to, let amount):
      accounts.transfer(from: from, to: to, amount: amount)
    }
  }
}

/// A command is `i64 amount, u8 size, from, to`, and a query is the name of an account.
struct BytesBank: StateMachine {
  private var accounts = Accounts()

  static func withTransfer<Value>(_ number: Int, _ body: (RawSpan) -> Value) -> Value {
    unsafe withUnsafeTemporaryAllocation(byteCount: 64, alignment: 8) { bytes in
      var end = 9
      func append(_ name: consuming String) {
        name.withUTF8 {
          unsafe (bytes.baseAddress! + end).copyMemory(from: $0.baseAddress!, byteCount: $0.count)
          end += $0.count
        }
      }
      unsafe bytes.storeBytes(of: number, as: Int.self)
      append(payer(number))
      unsafe bytes[8] = UInt8(end - 9)
      append("carol")
      return unsafe body(bytes.bytes.extracting(first: end))
    }
  }

  static func transfer(_ number: Int) -> [UInt8] { withTransfer(number) { [UInt8](copying: $0) } }

  private static func string(_ bytes: RawSpan) -> String {
    unsafe bytes.withUnsafeBytes { unsafe String(decoding: $0, as: UTF8.self) }
  }

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    let end = 9 + Int(command.littleEndianInteger(at: 8, as: UInt8.self) ?? 0)
    let result = accounts.transfer(
      from: Self.string(command.extracting(9..<end)),
      to: Self.string(command.extracting(droppingFirst: end)),
      amount: command.littleEndianInteger() ?? 0)
    reply.append(littleEndian: result)
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    reply.append(littleEndian: accounts[Self.string(query)] ?? 0)
  }

  func snapshot() -> any SnapshotSource {
    WholeSnapshot((try? StateCodec.codable().encode(accounts)) ?? [])
  }

  mutating func restore(_ part: RawSpan) throws {
    accounts = try StateCodec.codable().decode([UInt8](copying: part))
  }
}
