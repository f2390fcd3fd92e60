import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
package import Logging

// The numbers of shards with which a cluster was founded. `--shards auto` does not state them, so
// they come from the data folder, or from the other founders if that is empty.

extension StoreServerConfiguration {
  private static let groupsMax = 4096

  /// Takes the initial numbers of shards from the data folder, if that exists.
  package mutating func adoptShardsOfFolder() throws {
    // An app's folder has other numbers there, and is refused when it is opened.
    do { try FolderKind.server.check(directory) } catch {
      if error.code == .foreignFolder { return }
      throw error
    }
    guard reactors > 0,
      let stored = try HostConfiguration.storedGroups(in: directory, reactors: reactors),
      stored.initialState > 0
    else { return }
    shards = Int(clamping: stored.initialState)
    spareShards = stored.count - 1 - shards
  }

  /// Whether the data folder is new, or the node has never taken part in a group.
  package var hasBlankFolder: Bool {
    get throws { try reactors > 0 && HostConfiguration.isBlank(directory, reactors: reactors) }
  }

  /// Takes the initial numbers of shards from another founder; false if none that answers knows them.
  package mutating func adoptShardsOfPeers(logger: Logger) async throws -> Bool {
    guard let own = peers[node] else { return false }
    let resolved = peerNames.compactMapValues { try? SocketAddress(parsing: $0) }
    let host = HostConfiguration(
      cluster: cluster, node: node, peers: peers.merging(resolved) { $1 }, peerListen: own,
      directory: directory, groups: [])
    let answers = try await host.foundingsOfPeers(reactor: reactor, logger: logger)
    // One shard is also what a peer assumes that has lost its own folder.
    for founding in answers.filter(\.isEstablished) + answers.filter({ $0.initialState > 1 }) {
      guard let spares = spareCount(of: founding) else { continue }
      (shards, spareShards) = (Int(founding.initialState), spares)
      return true
    }
    return false
  }

  /// Keeps a founder with an empty folder from founding a cluster that its peers already run.
  mutating func checkFounding(logger: Logger) throws {
    let host = folderConfiguration(try makeShardMap())
    try host.warnPeersOfOtherFounders(names: peerNames, reactor: reactor, logger: logger)
    let inquiry = try FoundingInquiry(founder: host, names: peerNames) { [self] peer, founding in
      let advice = "a node that is not one of its founders needs --join instead of --peers"
      return mismatch(with: founding, of: peer).map { "\($0); \(advice)" } ?? advice
    }
    hasLostFolder = try inquiry?.askBlocking(reactor: reactor, logger: logger).isJoining ?? false
  }

  /// The number of spare shards that gives a peer's placement; `nil` if it has other founders.
  private func spareCount(of founding: Founding) -> Int? {
    var other = self
    other.shards = Int(clamping: founding.initialState)
    guard (1...Self.groupsMax).contains(other.shards), let plan = try? other.makeShardMap() else {
      return nil
    }
    var digest = PlacementDigest()
    for count in 1...Self.groupsMax {
      digest.add(shardGroup(count - 1, in: plan))
      var whole = digest
      whole.add(mapGroup(count))
      if count >= other.shards, whole.value == founding.placement { return count - other.shards }
    }
    return nil
  }

  /// Why a peer is refused, if its cluster began with other numbers of shards.
  func mismatch(with founding: Founding, of peer: NodeID) -> String? {
    func describe(_ setting: String, _ other: some BinaryInteger, _ own: Int) -> String {
      "node \(peer) was founded with --\(setting) \(other), but node \(node) with --\(setting) "
        + "\(own): start the newer node with the cluster's number and an empty data folder"
    }
    if founding.initialState > 0, founding.initialState != shards {
      return describe("shards", founding.initialState, shards)
    }
    return spareCount(of: founding).map { describe("spare-shards", $0, shardGroups - shards) }
  }
}
