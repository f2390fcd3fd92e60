import CycladesActors

func printStatus(of cluster: ActorCluster) async throws {
  let status = try await cluster.status()
  for problem in status.problems { print(problem.severity, problem.text) }
  for mailbox in status.actors?.deepestMailboxes ?? [] { print(mailbox.key, mailbox.depth) }
}
