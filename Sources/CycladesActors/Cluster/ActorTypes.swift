import CycladesReplicated
import CycladesState

/// The types that a node was started with.
package struct ActorTypes: Sendable {
  private(set) var all: [ActorType] = []
  private var byName: [String: ActorType] = [:]
  private var byIdentity: [ObjectIdentifier: ActorType] = [:]

  package init(_ types: [any DurableActor.Type])
    throws(ReplicationError)
  {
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

  /// Also validates the options of a node.
  package init(_ types: [any DurableActor.Type], _ options: ActorOptions) throws(ReplicationError) {
    try options.validate()
    try self.init(types)
    guard let name = options.retiredTypes.intersection(names).min() else { return }
    throw ReplicationError(
      .badConfiguration,
      "the actor type \"\(name)\" is both in `actors` and in `retiredTypes` (not done)")
  }

  package var names: Set<String> { Set(byName.keys) }

  var kinds: [String: ActorKind] {
    Dictionary(
      uniqueKeysWithValues: all.enumerated().map {
        (
          $1.name,
          ActorKind(index: $0, pipelinesCalls: $1.pipelinesCalls, concurrencyMax: $1.concurrencyMax)
        )
      })
  }

  subscript(name: String) -> ActorType? { byName[name] }
  subscript(type: Any.Type) -> ActorType? { byIdentity[ObjectIdentifier(type)] }

  /// An actor system without shards, for dry runs.
  func offline(_ options: ActorOptions = ActorOptions()) -> ActorCluster {
    ActorCluster(node: 1, self, options, [], .init())
  }

  /// Throws for a method that the Swift runtime cannot call.
  package func checkMethods() async throws(ReplicationError) {
    let cluster = offline()
    for (_, type) in byName.sorted(by: { $0.key < $1.key }) {
      try await type.checkMethods(in: cluster)
    }
  }
}
