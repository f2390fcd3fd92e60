import BankState
import CycladesState

let bank = Replicated.inMemory(Bank())
try await bank.propose(.open("alice", deposit: 100))
try await bank.propose(.open("bob", deposit: 0))
try await bank.propose(.transfer(from: "alice", to: "bob", amount: 30))

do {
  try await bank.propose(.transfer(from: "alice", to: "bob", amount: 500))
} catch BankError.insufficientFunds(let balance) {
  print("alice has only \(balance)")
}

print("bob has", try await bank.read { $0.accounts["bob", default: 0] })
await bank.stop()
