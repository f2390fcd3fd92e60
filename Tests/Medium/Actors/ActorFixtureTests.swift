import CycladesActors
import CycladesSupport
import Foundation
import Logging
import Testing

@testable import CycladesActorsTests

/// Opens the folders that earlier releases wrote with Tests/System/Upgrade/AppFixtures/main.swift. The
/// stopped cluster has everything in snapshots; the killed one has most shards only in its logs.
@Suite(.timeLimit(.minutes(5))) struct ActorFixtureTests {
  private static let releases = ["06f5d56c", "35782ebf", "aa508085"]
  private static let clusters = ["stopped-actors", "killed-actors"]

  /// Where `openTwice` has unpacked the fixture.
  @TaskLocal private static var folder: String?

  enum Source: CaseIterable { case folders, backup, archive }

  @Test(arguments: releases, clusters)
  func statesTimersAndMessagesSurvive(release: String, name: String) async throws {
    try await openTwice(name, of: release) { cluster, _ in
      for key in FixtureDiary.keys {
        let lines = try await lines(of: key, in: cluster, atLeast: 5)
        #expect(lines.count == 5)
        #expect(lines.filter { $0 != "timer" } == [key, "relayed", "pending 1", "pending 2"])
      }
      let lines = try await lines(of: "blocked", in: cluster, atLeast: 3)
      #expect(lines.count == 3)
      #expect(lines.filter { $0 != "waiting timer" } == ["waiting 1", "waiting 2"])
      #expect(try await cluster.actor(FixtureDiary.self, "deleted").lines() == [])
    }
  }

  @Test(arguments: releases.prefix(1), clusters)
  func aStateThatItsReleaseCouldNotReadOpens(release: String, name: String) async throws {
    try await openTwice(name, of: release) { cluster, round in
      let cents = try await cluster.actor(FixtureCart.self, "cart").add(4 + round)
      #expect(cents == Array(1...4 + round))
    }
  }

  @Test(arguments: releases.dropFirst(), [Source.folders, .backup])
  func collectionsKeysAndSetAsideMessagesSurvive(release: String, source: Source) async throws {
    try await openTwice("rooms", of: release, FixtureRoom.options, from: source) {
      cluster, round in
      let lobby = cluster.actor(FixtureRoom.self, "lobby")
      for (key, first) in ["3": 2, "12": 6] {
        let repeated = try await cluster.withIdempotencyKey(key) {
          try await lobby.post("again", by: "another")
        }
        #expect(repeated == first)
      }
      #expect(try await lobby.lines() == (8...12).map { "line \($0 + round)" })
      #expect(try await lobby.post("line 13", by: "author 1") == 7 + round)
      let setAside = try await cluster.setAsideMessages()
      #expect(try setAside.map { try $0.argument(at: 0, as: String.self) } == ["refused"])
    }
  }

  @Test(arguments: releases.dropFirst(2), Source.allCases)
  func runsAndIndexesSurvive(release: String, source: Source) async throws {
    let states = (0..<FixtureMember.count).map { FixtureMember.state(of: $0) }
    let byScore = states.indices.filter { states[$0] != nil }
      .sorted { states[$0]!.score < states[$1]!.score }.map { "\($0)" }
    try await openTwice("members", of: release, FixtureMember.options, from: source) { cluster, _ in
      for (number, state) in states.enumerated() {
        let found = try await cluster.actor(FixtureMember.self, "\(number)").read()
        let expected = state ?? FixtureMember.State()
        #expect(found == expected)
      }
      var ordered: [String] = []
      for try await key in cluster.keys(orderedBy: FixtureMember.score) { ordered.append(key) }
      #expect(ordered == byScore)
      for (email, owners) in ["-3@example.com": ["3"], "3@example.com": [], "10@example.com": []] {
        var keys: [String] = []
        for try await key in cluster.keys(where: FixtureMember.email, is: email) {
          keys.append(key)
        }
        #expect(keys == owners)
      }
      let error = await #expect(throws: ActorError.self) {
        try await cluster.actor(FixtureMember.self, "new").write(.init(email: "1@example.com"))
      }
      #expect(error?.code == .duplicateValue)
    }
  }

  @Test(arguments: releases.dropFirst(2))
  func anArchiveExpires(release: String) async throws {
    try await openTwice("members", of: release, FixtureMember.options) { cluster, _ in
      let archive = Self.folder! + "/members/archive"
      let old = try await ActorCluster.checkArchive(archive)[0]
      let archiver = Task { try await cluster.archive(to: archive, keeping: .seconds(1)) }
      try await waitUntil {
        (try? await ActorCluster.checkArchive(archive))?.first?.lowerBound ?? old.lowerBound
          > old.upperBound
      }
      archiver.cancel()
      try await archiver.value
    }
  }

  private func lines(of key: String, in cluster: ActorCluster, atLeast count: Int) async throws
    -> [String]
  {
    while true {
      let lines = try await cluster.actor(FixtureDiary.self, key).lines()
      if lines.count >= count { return lines }
      try await Task.sleep(for: .milliseconds(50))
    }
  }

  /// The second start reads what this release has added to the old folders.
  private func openTwice(
    _ name: String, of release: String, _ options: ActorOptions = FixtureDiary.options,
    from source: Source = .folders, _ body: (ActorCluster, _ round: Int) async throws -> Void
  ) async throws {
    let folder = NSTemporaryDirectory() + "cyclades-fixture-\(UUID())"
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let archive = URL(filePath: #filePath).appending(
      path: "../../../Fixtures/Apps/\(release).tar.xz")
    let tar = try Process.run(
      URL(filePath: "/usr/bin/env"),
      arguments: ["tar", "-C", folder, "-xJf", archive.standardized.path, "./\(name)"])
    tar.waitUntilExit()
    try #require(tar.terminationStatus == 0)
    var backup = source == .folders ? nil : "\(folder)/\(name)/backup"
    if source == .archive {
      let archive = "\(folder)/\(name)/archive"
      let ranges = try await ActorCluster.checkArchive(archive)
      #expect(ranges.count == 1)
      try await ActorCluster.makeBackup(from: archive, at: nil, to: "\(folder)/made")
      backup = "\(folder)/made"
    }

    let ids: [NodeID] = [1, 2, 3]
    let addresses = try freePorts(3).map { "127.0.0.1:\($0)" }
    for round in 0..<2 {
      var nodes: [ActorCluster] = []
      for id in ids {
        var configuration = ReplicatedConfiguration(
          cluster: name, node: id, peers: Dictionary(uniqueKeysWithValues: zip(ids, addresses)),
          directory: "\(folder)/\(backup == nil ? name : "restored")/\(id)")
        configuration.logger.logLevel = .error
        nodes.append(
          try await .start(
            configuration,
            actors: [FixtureDiary.self, FixtureCart.self, FixtureRoom.self, FixtureMember.self],
            options: options, restoringFrom: backup))
      }
      try await Self.$folder.withValue(folder) { try await body(nodes[round], round) }
      for node in nodes { await node.stop() }
    }
  }
}
