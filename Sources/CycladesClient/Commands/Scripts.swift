import Synchronization

/// A Lua script for ``StoreCommandSender/evalsha(_:keys:arguments:)``. Make it once and reuse it.
public final class StoreScript: Sendable {
  /// The Lua source.
  public let source: String
  /// The SHA-1 of the source, once a server has returned it.
  fileprivate let digest = Mutex<String?>(nil)

  /// Makes a script without sending it.
  public init(_ source: String) { self.source = source }
}

/// Lua scripts, which need a server with the `Scripts` trait. Their keys must be in one shard.
extension StoreCommandSender {
  /// Runs a script, and sends its source every time.
  ///
  /// Like any other write, a script with keys runs exactly once across failovers.
  @discardableResult
  public nonisolated(nonsending) func eval(
    _ source: String, keys: [any StoreArgument] = [], arguments: [any StoreArgument] = []
  ) async throws(StoreClientError) -> StoreReply {
    try await send(StoreCommand("EVAL", arguments: [source, keys.count] + keys + arguments))
  }

  /// Runs a script by its SHA-1, and falls back to `EVAL` if the server does not have it.
  ///
  /// This saves sending the source, but the server does not deduplicate `EVALSHA`: a failover can
  /// end it with an unknown outcome, where ``eval(_:keys:arguments:)`` would be retried.
  @discardableResult
  public nonisolated(nonsending) func evalsha(
    _ script: StoreScript, keys: [any StoreArgument] = [], arguments: [any StoreArgument] = []
  ) async throws(StoreClientError) -> StoreReply {
    guard let digest = script.digest.withLock({ $0 }) else {
      let reply = try await eval(script.source, keys: keys, arguments: arguments)
      // The script has run, so a failure here must not fail the call. The next call asks again.
      let digest = try? await send("SCRIPT", "LOAD", script.source).string
      script.digest.withLock { $0 = digest }
      return reply
    }
    do {
      return try await send(
        StoreCommand("EVALSHA", arguments: [digest, keys.count] + keys + arguments))
    } catch {
      // A script that ran can return the same code, but hardly the same sentence.
      guard error.serverError?.description.hasPrefix("NOSCRIPT No matching script") == true else {
        throw error
      }
      return try await eval(script.source, keys: keys, arguments: arguments)
    }
  }
}
