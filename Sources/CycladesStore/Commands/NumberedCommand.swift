extension PackedCommand {
  /// A write that opens a client session in the shard that owns some slots. Its reply is the
  /// session's ID, or an error if no single shard owns them all.
  public static func session(in slots: ClosedRange<Int>) -> [UInt8] {
    pack(
      code: sessionCode, [slots.lowerBound, slots.upperBound].map { Array(String($0).utf8) }, .v2)
  }

  /// Wraps a command of a session in a write that executes at most once, however often it is
  /// retried, and replies as the command would.
  ///
  /// - Parameters:
  ///   - numbers: the session, the command's sequence and the acknowledgement floor, in decimal.
  ///     The shard rejects invalid ones.
  ///   - command: the command to execute.
  ///   - arguments: the request, its name first. The arity must be right.
  ///   - version: the protocol version of the reply.
  package static func once(
    numbers: [[UInt8]], _ command: Command, _ arguments: borrowing Arguments,
    _ version: RESPVersion
  ) -> [UInt8] {
    precondition(numbers.count == 3, "session, sequence and floor")
    return pack(
      code: onceCode, numbers + [pack(command, arguments, version)], version)
  }

  /// A transaction of a session; see ``once(numbers:_:_:_:)``.
  package static func once(
    numbers: [[UInt8]], _ transaction: TransactionBuilder, _ version: RESPVersion
  ) -> [UInt8] {
    precondition(numbers.count == 3, "session, sequence and floor")
    return pack(code: onceCode, numbers + [transaction.finish(version)], version)
  }
}
