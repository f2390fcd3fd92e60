package import CycladesStateMachine

/// The first byte of a typed machine's reply.
enum ReplyStatus: UInt8 {
  /// The encoded output or failure follows.
  case output, failure
  /// The command was applied, but its result cannot be encoded. The name of the field follows.
  case unencodable
  /// Every replica refused the command, as garbage or by configuration.
  case malformed, skipped
  /// This replica is stopping, and others may apply the command.
  case halted
}

/// The formats of a state's commands and replies.
///
/// A command is a marker byte, a format version and the codec's bytes. A reply is a `ReplyStatus`
/// and the codec's bytes.
package final class CommandCoder<State: ReplicatedState>: Sendable {
  private let commands = State.commandCodec
  private let outputs = State.outputCodec
  private let failures = State.failureCodec

  private static var marker: UInt8 { 0xC5 }
  private static var version: UInt8 { 1 }

  package init() {}

  // MARK: Commands

  /// The bytes to propose.
  ///
  /// They are decoded once here. A replica that cannot decode a logged command can then be sure
  /// that another release wrote it, and a bad value never stops the replicas of this one.
  package func encode(_ command: State.Command) throws(ReplicationError) -> [UInt8] {
    var bytes: [UInt8] = []
    do {
      try commands.write(command) { payload in
        _ = try commands.read(payload, nil)
        bytes = [UInt8](Self.marker, Self.version, then: payload)
      }
    } catch {
      throw ReplicationError(
        .notDone,
        "the command was not proposed (not done), because it does not survive encoding and "
          + "decoding: \(error). Check the value and the Codable conformance of "
          + "\(State.Command.self)")
    }
    return bytes
  }

  package func command(from bytes: [UInt8]) throws -> State.Command {
    try command(from: bytes.rawSpan)
  }

  func command(from bytes: RawSpan) throws(StateCodingError) -> State.Command {
    guard bytes.byte(at: 0) == Self.marker,
      let version = bytes.byte(at: 1)
    else { throw StateCodingError("it is not a typed command", isMalformed: true) }
    guard version == Self.version else {
      throw StateCodingError("it has the format version \(version), of a later Cyclades")
    }
    return try commands.decode(bytes.extracting(droppingFirst: 2))
  }

  // MARK: Replies

  func append(output: State.Output, to reply: inout Reply) {
    append(output, outputs, .output, to: &reply)
  }

  func append(failure: State.Failure, to reply: inout Reply) {
    append(failure, failures, .failure, to: &reply)
  }

  @inline(__always) private func append<Value>(
    _ value: Value, _ codec: StateCodec<Value>, _ status: ReplyStatus, to reply: inout Reply
  ) {
    do {
      try codec.write(value) { payload in
        reply.append(status.rawValue)
        reply.append(payload)
      }
    } catch {
      // The reason is left out, because it may differ between replicas.
      reply.append(ReplyStatus.unencodable.rawValue)
      reply.append(contentsOf: StateCodingError(error).field.utf8)
    }
  }

  /// What `apply` returned. Throws what it threw, or as `result(from:)` does.
  package func output(from reply: [UInt8]) throws -> State.Output {
    guard reply.first == ReplyStatus.output.rawValue else { throw try failure(from: reply) }
    return try payload(of: reply, outputs)
  }

  /// What `apply` returned or threw. Throws a `ReplicationError` if it was not called, and an
  /// `UndecodableReplyError` if its result is lost.
  package func result(from reply: [UInt8]) throws -> Result<State.Output, State.Failure> {
    reply.first == ReplyStatus.output.rawValue
      ? .success(try payload(of: reply, outputs)) : .failure(try failure(from: reply))
  }

  private func failure(from reply: [UInt8]) throws -> State.Failure {
    switch reply.first.flatMap(ReplyStatus.init) {
    case .failure: return try payload(of: reply, failures)
    case .unencodable:
      let field = String(decoding: reply.dropFirst(), as: UTF8.self)
      throw UndecodableReplyError(cause: StateCodingError(field: field, "encoding it failed"))
    case .malformed:
      throw ReplicationError(
        .notDone,
        "the command was refused (not done): its bytes are not an encoded "
          + "\(State.Command.self). Propose only typed commands to this group")
    case .skipped:
      throw ReplicationError(
        .notDone, "the command was skipped (not done): its position is in skippedCommands")
    case .halted:
      throw ReplicationError(
        .unknown,
        "a replica stopped before it applied the command, which others may apply (unknown); "
          + "see that replica's error")
    case .output, nil:
      throw UndecodableReplyError(cause: StateCodingError("it is not a typed reply"))
    }
  }

  @inline(__always)
  private func payload<Value>(of reply: [UInt8], _ codec: StateCodec<Value>) throws -> Value {
    do {
      return try codec.decodeKnownFields(reply.rawSpan.extracting(droppingFirst: 1))
    } catch {
      throw UndecodableReplyError(cause: error)
    }
  }
}
