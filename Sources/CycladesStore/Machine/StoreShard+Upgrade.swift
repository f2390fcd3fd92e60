internal import CycladesStateMachine

extension StoreShard: VersionedMachine {
  package var versionNumber: UInt32 { clusterVersion.rawValue }

  package func switchCommand(to version: UInt32) -> [UInt8] {
    PackedCommand.upgrade(to: ClusterVersion(rawValue: version))
  }
}

extension StoreShard {
  func upgrade(to version: ClusterVersion, _ reply: inout Reply) {
    let old = clusterVersion
    shard.clusterVersion = max(old, version)
    reply.appendOK()
    if !old.has(.contentOnlyResults), version.has(.contentOnlyResults) { leaveVersion5(&reply) }
  }
}
