import CycladesState

/// Why a command was refused.
public enum BankError: Error, Codable, Equatable {
  case accountExists(String)
  case noSuchAccount(String)
  case badAmount(Int)
  case insufficientFunds(balance: Int)
}

/// Accounts and their balances.
public struct Bank: ReplicatedState, Codable, Equatable {
  /// A change to the accounts.
  public enum Command: Codable, Sendable {
    case open(String, deposit: Int)
    case transfer(from: String, to: String, amount: Int)
  }
  /// The balances by name.
  public private(set) var accounts: [String: Int] = [:]
  /// A bank without accounts.
  public init() {}
  /// Returns the new balance of the account that was opened or debited.
  public mutating func apply(_ command: Command, _ context: ApplyContext) throws(BankError) -> Int {
    switch command {
    case .open(let name, let deposit):
      guard accounts[name] == nil else { throw .accountExists(name) }
      guard (0...1_000_000_000).contains(deposit) else { throw .badAmount(deposit) }
      accounts[name] = deposit
      return deposit
    case .transfer(let from, let to, let amount):
      guard let balance = accounts[from] else { throw .noSuchAccount(from) }
      guard accounts[to] != nil else { throw .noSuchAccount(to) }
      guard amount > 0 else { throw .badAmount(amount) }
      guard amount <= balance else { throw .insufficientFunds(balance: balance) }
      accounts[from, default: 0] -= amount
      accounts[to, default: 0] += amount
      return accounts[from, default: 0]
    }
  }
}
