import BankState
import CycladesState
import Testing

@Test func overdraftIsRefused() async throws {
  let bank = Replicated.inMemory(Bank())
  try await bank.propose(.open("alice", deposit: 100))
  try await bank.propose(.open("bob", deposit: 0))
  await #expect(throws: BankError.insufficientFunds(balance: 100)) {
    try await bank.propose(.transfer(from: "alice", to: "bob", amount: 101))
  }
  #expect(try await bank.read { $0.accounts } == ["alice": 100, "bob": 0])
}
