package import CycladesStateMachine

extension CommandCoder {
  /// Throws `notDone` unless the bytes are a command of this release, with or without an idempotency
  /// key. A client may run another release, and a logged command that does not decode halts replicas.
  package func check(ofClient bytes: RawSpan) throws(ReplicationError) {
    if State.self is any BuiltInState.Type {
      throw ReplicationError(
        .notDone, "this cluster runs actors, and takes no commands from clients (not done)")
    }
    let decoded: State.Command
    do throws(StateCodingError) {
      var offset = 0
      if ExtendedCommand.begins(bytes) {
        var input = ByteReader(bytes, at: ExtendedCommand.prefix.count)
        guard case .keyed = try ExtendedCommand(from: &input) else {
          throw StateCodingError("only nodes may propose its kind")
        }
        offset = input.offset
      }
      decoded = try command(from: bytes.extracting(droppingFirst: offset))
    } catch {
      throw ReplicationError(
        .notDone,
        "the command was refused (not done), because the node cannot decode it as "
          + "\(State.Command.self): \(error). Upgrade all nodes before their clients")
    }
    try admit(decoded)
  }
}
