package import CycladesOperations
import CycladesReplicated
import CycladesReplication
import CycladesState

extension ActorShard: ArchiveSource {
  package var archivePosition: ArchivePosition? {
    archive.map { ArchivePosition(history: $0.history, count: $0.position) }
  }

  package func commands(after position: UInt64, byteCountTarget: Int) -> ArchivedCommands? {
    if position == archive?.position { return ArchivedCommands(after: position) }
    return tail?.commands(after: position, byteCountTarget: byteCountTarget)
  }

  package func exportRuns(_ body: ([UInt8]) throws -> Void) throws {
    try runs.export(fold: Self.fold, body)
  }
}

/// Rebuilds a shard from an archive, which runs no code of the app.
package final class ShardReplay: ArchiveReplay {
  private let machine = TypedMachine(ActorShard())
  private var command = Reply()
  private var reply = Reply()
  private let scratch: ScratchRuns

  package init(scratchFolder: String) throws {
    scratch = try ScratchRuns(in: scratchFolder)
    machine.releaseVersion = .max
  }

  package func restore(_ part: RawSpan) throws { try machine.restore(part) }
  package func restore(runs part: [UInt8]) throws { try scratch.append(exported: part) }

  package func begin() throws {
    guard !machine.isRestoring, let runs = scratch.finishImport(),
      runs.sealCount == machine.state.cold?.sealCount ?? 0
    else { throw StateCodingError("its base is malformed") }
    machine.amend {
      $0.runs = runs
      $0.archive = nil
    }
  }

  package func apply(_ bytes: RawSpan, at time: UInt64) throws {
    command.removeAll()
    reply.removeAll()
    CommandCoder<ActorShard>.appendPrefix(to: &command)
    command.append(bytes)
    let (encoded, sealCount) = (command.bytes, machine.runs.sealCount)
    machine.apply(encoded.rawSpan, ApplyContext(group: 0, slot: 0, time: time), reply: &reply)
    if let failure = machine.failure { throw failure }
    if machine.runs.sealCount != sealCount { try scratch.spill(machine) }
  }

  package func write(to writer: inout ActorRecordWriter, shardCount: Int) throws {
    try machine.state.write(to: &writer, effects: machine.effects.stored, shardCount: shardCount)
  }
}
