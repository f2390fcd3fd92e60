// The snippets of the pages on replicated state.

import BankState
import CycladesReplicated

struct Schedule: ReplicatedState, Codable {
  enum Command: Codable { case claim }
  var claims = 0

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    claims += 1
    return claims
  }
}

func proposeBatch(_ bank: Replicated<Bank>, commands: [Bank.Command]) async throws {
  let results = try await bank.propose(contentsOf: commands)
  for case .failure(let error) in results { print(error) }
}

func proposeOnReactor(_ bank: Replicated<Bank>, commands: [Bank.Command]) async throws {
  try await withTaskExecutorPreference(bank.executor) {
    try await withThrowingDiscardingTaskGroup { group in
      for command in commands { group.addTask { try await bank.propose(command) } }
    }
  }
}

func read(_ bank: Replicated<Bank>) async throws {
  let balance = try await bank.read { $0.accounts["alice"] }  // linearizable, at any replica
  let count = try await bank.readStale { $0.accounts.count }  // local, and works without a quorum
  for try await state in bank.throwingStates { print(state.accounts) }
  print(balance as Any, count)
}

func claimOnce(_ configuration: ReplicatedConfiguration) async throws {
  let second = try await Replicated.withReplica(Schedule(), configuration) { schedule in
    try await schedule.propose(.claim)
  }
  print(second)
}

func observeLeaders(_ schedule: Replicated<Schedule>) async throws {
  for await leader in schedule.leaders { print("the leader is", leader?.description ?? "unknown") }
}

func addMember(_ schedule: Replicated<Schedule>) async throws {
  try await schedule.add(4, at: "app-4:7300")
}

func removeMember(_ schedule: Replicated<Schedule>) async throws {
  try await schedule.remove(1)
}
