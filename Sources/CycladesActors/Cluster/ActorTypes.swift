import CycladesReplicated
import CycladesState

/// The types that a node was started with.
package struct ActorTypes: Sendable {
  private(set) var all: [ActorType] = []
  private var byName: [String: ActorType] = [:]
  private var byIdentity: [ObjectIdentifier: ActorType] = [:]

  package init(_ types: [any DurableActor.Type]) throws(ReplicationError) {
    for type in types where byIdentity[ObjectIdentifier(type)] == nil {
      let entry = try ActorType(type)
      guard byName.updateValue(entry, forKey: entry.name) == nil else {
        throw ReplicationError(
          .badConfiguration, "two actor types have the `typeName` \"\(entry.name)\" (not done)")
      }
      byIdentity[ObjectIdentifier(type)] = entry
      all.append(entry)
    }
  }

  package var names: Set<String> { Set(byName.keys) }

  var kinds: [String: ActorKind] {
    Dictionary(
      uniqueKeysWithValues: all.enumerated().map {
        ($1.name, ActorKind(index: $0, pipelinesCalls: $1.pipelinesCalls))
      })
  }

  subscript(name: String) -> ActorType? { byName[name] }
  subscript(type: Any.Type) -> ActorType? { byIdentity[ObjectIdentifier(type)] }

  /// An actor system without shards, for dry runs.
  var offline: ActorCluster { ActorCluster(node: 1, self, ActorOptions(), [], .init()) }

  /// Throws for a method that the Swift runtime cannot call.
  package func checkMethods() async throws(ReplicationError) {
    let cluster = offline
    for (_, type) in byName.sorted(by: { $0.key < $1.key }) {
      try await type.checkMethods(in: cluster)
    }
  }

  /// Throws for a pending timer on this node that these types could not run.
  func checkTimers(of sharded: Sharded<ActorShard>, shards: Int) async throws(ReplicationError) {
    let cluster = offline
    for shard in 0..<UInt32(shards) {
      // Copies, so that the reactor does not wait for the decoding.
      let replicas = try await sharded.attach { access in
        access.machine(of: shard).map { ($0.state, $0.effects.pendingTimers.map(\.timer.command)) }
      }
      for case let (state, commands)? in replicas {
        for (name, message) in state.pendingTimers(commands) {
          var problem: String? = "its type is not in `actors`"
          if let type = self[message.actor.type] {
            problem = await type.problem(with: message.invocation, in: cluster)
          }
          guard let problem else { continue }
          throw ReplicationError(
            .incompatibleVersion,
            "the pending timer \(name.debugDescription) of \(message.actor) cannot call "
              + "\(message.invocation.method) in this release: \(problem). The data is intact: "
              + "keep the method until its timers have fired, or set `checksTimers` to false "
              + "(not done)")
        }
      }
    }
  }
}
