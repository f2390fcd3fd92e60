import Glibc

@testable import CycladesStore

/// A server that a shard is compared with, and the cluster version at which the shard follows it.
struct Reference {
  let path: String
  let clusterVersion: ClusterVersion

  /// Debian's Redis 7.0, which guards the rules by which old logs are replayed.
  static let redis7 = Reference(path: RedisServer.path, clusterVersion: .v2)

  /// The Valkey that `CYCLADES_VALKEY` names, as in `make differential`; otherwise Redis 7.0.
  static let chosen =
    unsafe getenv("CYCLADES_VALKEY").map {
      Reference(path: unsafe String(cString: $0), clusterVersion: .latest)
    } ?? redis7

  var isValkey: Bool { path != RedisServer.path }

  func start() throws -> RedisServer { try RedisServer(path) }

  func harness() -> Harness { Harness(clusterVersion: clusterVersion) }

  /// Whether the server has a data command.
  func has(_ command: Command) -> Bool {
    !["evalkeys", "evalkeys_ro", "evalquiet"].contains(command.name)
      && command.clusterVersion <= clusterVersion && (isValkey || command.since < "7.1")
  }
}
