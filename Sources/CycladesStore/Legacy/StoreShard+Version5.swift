internal import CycladesStateMachine

// At version 5, values cross shards in pieces that end with the leaves of their trees. Those depend on
// whether a replica was restored from a snapshot, so healthy replicas give different replies to the steps
// of a transaction. They therefore sit out the audits, and the switch to version 6 removes what differs.

extension StoreShard: IntermittentlyAuditedMachine {
  package var isComparable: Bool {
    !clusterVersion.has(.transactions) || clusterVersion.has(.contentOnlyResults)
      || shard.isAlone && shard.ownership == SlotOwnership()
  }
}

extension StoreShard {
  func leaveVersion5(_ reply: inout Reply) {
    reply.restartsDigest = true
    // A merge may have hidden earlier evictions, and a split passes that on.
    sessions.trackEvictions(mayHaveMerged: shard.ownership.assignment.slots != nil)
    participant.rewriteDecisions(recut)
  }

  /// The same values in the pieces of version 6.
  private func recut(_ writeBack: WriteBack) -> WriteBack {
    var scratch = Shard(table: Table(seed: 0), valueBytesMax: shard.valueBytesMax, isAlone: true)
    scratch.clusterVersion = VersionGate.contentOnlyResults.version
    guard scratch.install(writeBack.values) else { return writeBack }
    var (writeBack, values) = (writeBack, Reply())
    for key in writeBack.keys { scratch.appendRecords(of: key, to: &values) }
    writeBack.values = values.bytes
    return writeBack
  }
}
