import CycladesTesting
import CycladesState
import Foundation

/// A bank with holds that expire, in which one bug can be planted.
struct BuggyBank: ReplicatedState, Codable {
  enum Bug: String, Codable, Sendable {
    case none, selfTransfer, changeBeforeThrow, expiryKeepsHold, deadlineStays
    case fieldLeftOut, nestedFieldLeftOut
    case firstKey, tieByOrder, keysReturned, setInCommand, random, clock, secondsClock
    case commandFieldLeftOut, resultFieldLeftOut, trap
  }

  /// Its `==` does not look at `note`, which is not encoded.
  struct Lossy: Codable, Equatable {
    enum CodingKeys: CodingKey { case value }
    var value: [String] = []
    var note = 0
    static func == (a: Lossy, b: Lossy) -> Bool { a.value == b.value }
  }

  enum Command: Codable, Sendable {
    case transfer(from: String, to: String, amount: Int)
    case hold(String, milliseconds: UInt64)
    case reward(Set<String>, memo: Lossy)
  }

  struct Hold: Codable { var account: String, until: UInt64 }
  enum Refusal: Error, Codable { case insufficientFunds }
  enum CodingKeys: CodingKey { case bug, accounts, hold, audit }

  let bug: Bug
  var accounts = ["a": 100, "b": 100, "c": 100]
  var hold: Hold?
  var audit = ["log": Lossy()]
  var transferCount = 0

  var nextDeadline: UInt64? { hold?.until }

  mutating func advance(to time: UInt64) {
    if bug == .deadlineStays { return }
    if let hold, bug != .expiryKeepsHold { accounts[hold.account]! += 1 }
    hold = nil
  }

  mutating func apply(_ command: Command, _ context: ApplyContext) throws(Refusal) -> Lossy {
    switch command {
    case .transfer(let from, let to, let amount):
      let (source, target) = (accounts[from]!, accounts[to]!)
      if bug == .changeBeforeThrow, amount > source { accounts[to]! += amount }
      guard amount <= source else { throw .insufficientFunds }
      precondition(bug != .trap || from != to)
      accounts[from] = source - amount
      accounts[to] = (bug == .selfTransfer ? target : accounts[to]!) + amount
      if bug == .fieldLeftOut { transferCount += 1 }
      if bug == .nestedFieldLeftOut { audit["log"]!.note += 1 }
    case .hold(let account, let milliseconds):
      guard hold == nil, accounts[account]! > 0 else { throw .insufficientFunds }
      accounts[account]! -= 1
      hold = Hold(account: account, until: context.time + milliseconds)
    case .reward(let candidates, _):
      let winner =
        switch bug {
        case .firstKey: accounts.keys.first!
        case .tieByOrder: accounts.max { $0.value < $1.value }!.key
        case .setInCommand: candidates.first!
        case .random: candidates.randomElement()!
        default: candidates.min()!
        }
      guard accounts["a"]! > 0 else { throw .insufficientFunds }
      accounts["a"]! -= 1
      accounts[winner]! += 1
      let now = Date().timeIntervalSince1970
      if bug == .clock { audit["log"]!.value = ["\(now)"] }
      if bug == .secondsClock { audit["log"]!.value = ["\(Int(now))"] }
    }
    return Lossy(
      value: bug == .keysReturned ? Array(accounts.keys) : [],
      note: bug == .resultFieldLeftOut ? 1 : 0)
  }

  func command(_ random: inout SeededGenerator) -> Command {
    func name() -> String { ["a", "b", "c"].randomElement(using: &random)! }
    switch random.next() % 5 {
    case 0: return .hold(name(), milliseconds: .random(in: 1...50, using: &random))
    case 1:
      return .reward([name(), name()], memo: Lossy(note: bug == .commandFieldLeftOut ? 1 : 0))
    default:
      return .transfer(from: name(), to: name(), amount: .random(in: 1...120, using: &random))
    }
  }

  var isBalanced: Bool { accounts.values.reduce(hold == nil ? 0 : 1, +) == 300 }

  static func check(_ bug: Bug, seeds: some Sequence<UInt64> = 1...200) -> StateReport<Command> {
    let bank = BuggyBank(bug: bug)
    return Simulation.check(bank, seeds: seeds, command: { bank.command(&$0) }) { $0.isBalanced }
  }
}
