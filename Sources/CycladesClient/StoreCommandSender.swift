/// Something that sends commands to the store: a ``StoreClient`` or a ``StoreConnection``.
///
/// The typed methods are extensions of this protocol, so both have them.
public protocol StoreCommandSender: Sendable {
  /// Sends a command and returns its reply.
  ///
  /// - Throws: ``StoreClientError``, with code `server` for an error reply.
  @discardableResult
  nonisolated(nonsending) func send(
    _ command: StoreCommand
  ) async throws(StoreClientError) -> StoreReply
}

extension StoreCommandSender {
  /// Sends a command with its arguments and returns the reply.
  ///
  /// - Throws: ``StoreClientError``, with code `server` for an error reply.
  @discardableResult
  public nonisolated(nonsending) func send(
    _ name: String, _ arguments: any StoreArgument...
  ) async throws(StoreClientError) -> StoreReply {
    try await send(StoreCommand(name, arguments: arguments))
  }
}
