public import CycladesStateMachine
public import Synchronization

/// The first byte of a typed machine's reply.
@usableFromInline enum ReplyStatus: UInt8 {
  /// The encoded output or failure follows.
  case output, failure
  /// The command was applied, but its result cannot be encoded. The name of the field follows.
  case unencodable
  /// Every replica refused the command, as garbage or by configuration.
  case malformed, skipped
  /// This replica is stopping, and others may apply the command.
  case halted
  /// Every replica refused the command. The reason follows.
  case refused
  /// A later command has taken over this one's idempotency key.
  case superseded

  /// The error for a reply to a command that `apply` has not seen.
  static func refusal(in reply: RawSpan, of command: String = "command") -> ReplicationError? {
    switch reply.byte(at: 0).flatMap(ReplyStatus.init) {
    case .malformed:
      ReplicationError(
        .notDone,
        "the command was refused (not done): its bytes are not an encoded \(command). Propose "
          + "only typed commands to this group")
    case .skipped:
      ReplicationError(
        .notDone, "the command was skipped (not done): its position is in skippedCommands")
    case .halted:
      ReplicationError(
        .unknown,
        "a replica stopped before it applied the command, which others may apply (unknown); "
          + "see that replica's error")
    case .refused:
      ReplicationError(
        .notDone,
        "the command was refused (not done): "
          + String(decoding: [UInt8](copying: reply).dropFirst(), as: UTF8.self))
    case .superseded:
      ReplicationError(.unknown, "the caller gave up on the command, whose outcome is unknown")
    case .output, .failure, .unencodable, nil: nil
    }
  }

  /// The raw value, which for an output other modules can inline.
  @inlinable @inline(__always) var byte: UInt8 { if case .output = self { 0 } else { rawValue } }
}

/// The formats of a state's commands and replies.
///
/// A command is a marker byte, a format version and the codec's bytes. A reply is a `ReplyStatus`
/// and the codec's bytes.
///
/// The common paths are inlinable, so that they are specialized for an app's types.
@usableFromInline package final class CommandCoder<State: ReplicatedState>: Sendable {
  @usableFromInline let commands = State.commandCodec
  @usableFromInline let outputs = State.outputCodec
  @usableFromInline let failures = State.failureCodec
  /// Whether there is a `growthRefusal`. Never set in the coder of a machine.
  @usableFromInline let refusesGrowth = Atomic(false)
  private let growthRefusal = Mutex<String?>(nil)

  @inlinable static var marker: UInt8 { 0xC5 }
  @inlinable static var version: UInt8 { 1 }

  package init() {}

  // MARK: The memory limit

  /// Sets why commands that may grow the state are refused; `nil` accepts them again.
  package func refuseGrowth(because reason: () -> String?) {
    growthRefusal.withLock {
      $0 = reason()
      refusesGrowth.store($0 != nil, ordering: .relaxed)
    }
  }

  @inlinable @inline(__always) func admit(_ command: State.Command) throws(ReplicationError) {
    if refusesGrowth.load(ordering: .relaxed) { try refuseIfGrowing(command) }
  }

  @usableFromInline func refuseIfGrowing(_ command: State.Command) throws(ReplicationError) {
    guard State.mayGrow(command), let reason = growthRefusal.withLock({ $0 }) else { return }
    throw ReplicationError(
      .notDone,
      "the command was refused (not done), because `\(State.self).mayGrow` is true for it and \(reason)"
    )
  }

  // MARK: Commands

  /// Lends the bytes to propose.
  ///
  /// They are decoded once here. A replica that cannot decode a logged command can then be sure
  /// that another release wrote it, and a bad value never stops the replicas of this one.
  @inlinable func withBytes<Value>(
    of command: State.Command, checksDoubts: Bool = true, _ body: (RawSpan) -> Value
  ) throws(ReplicationError) -> Value {
    try admit(command)
    do {
      return try FastEncoder.lend { encoder in
        encoder.append(bitsOf: (Self.marker, Self.version))
        encoder.limitDepthToCommand()
        try commands.write(command, &encoder)
        if encoder.doubts.hasAny, checksDoubts { try commands.checkDoubts(in: command) }
        return try encoder.withBytes { bytes in
          _ = try commands.decodeFresh(bytes.extracting(droppingFirst: 2))
          return body(bytes)
        }
      }
    } catch {
      throw refusal(error)
    }
  }

  @usableFromInline func refusal(_ error: any Error) -> ReplicationError {
    ReplicationError(
      .notDone,
      "the command was not proposed (not done), because it does not survive encoding and "
        + "decoding: \(error). Check the value and the Codable conformance of "
        + "\(State.Command.self)")
  }

  /// For a proposer that encodes its commands itself, and knows that they decode.
  @inlinable package static func appendPrefix(to output: inout Reply) {
    output.append(marker)
    output.append(version)
  }

  package func encode(_ command: State.Command) throws(ReplicationError) -> [UInt8] {
    try withBytes(of: command) { [UInt8](copying: $0) }
  }

  package func command(from bytes: [UInt8]) throws -> State.Command {
    try command(from: bytes.rawSpan)
  }

  @inlinable @inline(__always) func command(from bytes: RawSpan) throws(StateCodingError)
    -> State.Command
  {
    guard bytes.byte(at: 0) == Self.marker, bytes.byte(at: 1) == Self.version else {
      throw foreign(bytes)
    }
    return try commands.decode(bytes.extracting(droppingFirst: 2))
  }

  @usableFromInline func foreign(_ bytes: RawSpan) -> StateCodingError {
    guard bytes.byte(at: 0) == Self.marker, let version = bytes.byte(at: 1) else {
      return StateCodingError("it is not a typed command", isMalformed: true)
    }
    return StateCodingError("it has the format version \(version), of a later Cyclades")
  }

  // MARK: Replies

  @inlinable @inline(__always) func append<Value>(
    _ value: Value, _ codec: StateCodec<Value>, _ status: ReplyStatus, _ context: ApplyContext,
    to reply: inout Reply
  ) {
    do {
      try FastEncoder.lend { encoder in
        encoder.append(bitsOf: status.byte)
        try codec.write(value, &encoder)
        if encoder.doubts.hasAny, context.refusesLossyValues { try codec.checkDoubts(in: value) }
        encoder.withBytes { reply.append($0) }
      }
    } catch {
      // The reason is left out, because it may differ between replicas.
      reply.append(ReplyStatus.unencodable.rawValue)
      reply.append(contentsOf: StateCodingError(error).field.utf8)
    }
  }

  /// What `apply` returned. Throws what it threw, or as `result(from:)` does.
  @inlinable @inline(__always) package func output(from reply: RawSpan) throws -> State.Output {
    guard reply.byte(at: 0) == ReplyStatus.output.byte else { throw try failure(from: reply) }
    return try payload(of: reply, outputs)
  }

  @inlinable package func output(from reply: [UInt8]) throws -> State.Output {
    try output(from: reply.rawSpan)
  }

  /// What `apply` returned or threw. Throws a `ReplicationError` if it was not called, and an
  /// `UndecodableReplyError` if its result is lost.
  package func result(from reply: [UInt8]) throws -> Result<State.Output, State.Failure> {
    reply.first == ReplyStatus.output.rawValue
      ? .success(try output(from: reply)) : .failure(try failure(from: reply.rawSpan))
  }

  @usableFromInline func failure(from reply: RawSpan) throws -> State.Failure {
    switch reply.byte(at: 0).flatMap(ReplyStatus.init) {
    case .failure: return try payload(of: reply, failures)
    case .unencodable:
      let field = String(decoding: [UInt8](copying: reply).dropFirst(), as: UTF8.self)
      throw UndecodableReplyError(
        cause: StateCodingError(
          field: field, "encoding it failed, or would lose a subclass or .some(nil)"))
    default:
      if let refusal = ReplyStatus.refusal(in: reply, of: "\(State.Command.self)") { throw refusal }
      throw UndecodableReplyError(cause: StateCodingError("it is not a typed reply"))
    }
  }

  @inlinable @inline(__always)
  func payload<Value>(of reply: RawSpan, _ codec: StateCodec<Value>) throws -> Value {
    do {
      return try codec.decodeKnownFields(reply.extracting(droppingFirst: 1))
    } catch {
      throw UndecodableReplyError(cause: error)
    }
  }
}

/// Decodes a command, applies it and encodes its result. Made in inlinable code, it carries a copy
/// that is specialized for the app's types into the generic `TypedMachine`.
@usableFromInline package struct CommandRunner<State: ReplicatedState>: Sendable {
  /// Throws, and changes nothing, if the command does not decode.
  @usableFromInline let run:
    @Sendable (CommandCoder<State>, inout State, RawSpan, ApplyContext, inout Reply) throws -> Void

  @inlinable package init() {
    run = { coder, state, bytes, context, reply in
      let command = try coder.command(from: bytes)
      do throws(State.Failure) {
        coder.append(try state.apply(command, context), coder.outputs, .output, context, to: &reply)
      } catch {
        coder.append(error, coder.failures, .failure, context, to: &reply)
      }
    }
  }
}
