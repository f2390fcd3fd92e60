import BankState
import CycladesTesting
import Testing

@Test func moneyIsConserved() {
  let report = Simulation.check(Bank(), seeds: 1...20) { random in
    let names = ["alice", "bob", "carol"]
    let name = names.randomElement(using: &random)!
    if Int.random(in: 0..<5, using: &random) == 0 { return .open(name, deposit: 100) }
    return .transfer(
      from: name, to: names.randomElement(using: &random)!,
      amount: .random(in: -10...120, using: &random))
  } invariant: { bank in
    bank.accounts.values.reduce(0, +) == 100 * bank.accounts.count
      && bank.accounts.values.allSatisfy { $0 >= 0 }
  }
  #expect(report.failure == nil, "\(report)")
}
