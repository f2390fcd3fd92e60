// The example of docs/apps/actor-failures.md.

import CycladesActors

func repair(_ cluster: ActorCluster) async throws {
  for message in try await cluster.setAsideMessages() {
    print(message)  // 7:214 Account("bob").deposit(_:): the method threw Frozen()
    if message.method == "deposit(_:)", try message.argument(at: 0, as: Int.self) < 0 {
      try await cluster.discardMessage(message.id)
    } else {
      try await cluster.retryMessage(message.id)
    }
  }
}
