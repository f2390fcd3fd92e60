import CycladesServer
import Logging

/// The initial number of shards that a founder with `--shards auto` and an empty folder assumes,
/// because no other founder has told it the cluster's.
struct AssumedShards {
  private let configuration: StoreServerConfiguration
  private let logger: Logger

  private static let interval = Duration.seconds(1)

  /// Asks the other founders for the number; `nil` if they tell it, or nothing has to be assumed.
  init?(resolving configuration: inout StoreServerConfiguration, logger: Logger) async throws {
    guard configuration.hasAutomaticShards, !configuration.isJoining,
      configuration.founders.count > 1, try configuration.hasBlankFolder
    else { return nil }
    configuration.refitsBlankFolder = true
    if try await configuration.adoptShardsOfPeers(logger: logger) { return nil }
    self.configuration = configuration
    self.logger = logger
  }

  /// Keeps asking until the node takes part in a group. If a founder tells another number, it stops
  /// the server and returns true.
  func stopIfWrong(_ server: StoreServer) async -> Bool {
    while (try? await Task.sleep(for: Self.interval)) != nil {
      guard let isBlank = try? configuration.hasBlankFolder else { continue }
      guard isBlank else { break }
      var actual = configuration
      guard (try? await actual.adoptShardsOfPeers(logger: logger)) == true else { continue }
      guard
        (actual.shards, actual.shardGroups) != (configuration.shards, configuration.shardGroups),
        !Task.isCancelled
      else { return false }
      logger.notice(
        "restarting with the number of shards that the cluster was founded with",
        metadata: ["shards": "\(actual.shards)", "assumed": "\(configuration.shards)"])
      await server.stop()
      return true
    }
    return false
  }
}
