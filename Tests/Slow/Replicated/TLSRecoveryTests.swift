import CycladesReplicated
import Foundation
import Testing

@testable import CycladesReplicatedTests

private struct Counter: ReplicatedState, Codable {
  var count = 0

  mutating func apply(_ step: Int, _ context: ApplyContext) { count += step }
}

@Suite(.timeLimit(.minutes(3))) struct TLSRecoveryTests {
  @Test
  func aNodeThatFailsTheHandshakeIsNotLost() async throws {
    let nodes = try Nodes(2)
    let folder = nodes.folder
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    let script = URL(filePath: #filePath).deletingLastPathComponent().appending(
      path: "../../System/certificates.sh")
    try Process.run(script, arguments: [folder]).waitUntilExit()
    func configuration(_ node: NodeID, _ name: String? = "node") throws -> ReplicatedConfiguration {
      var configuration = nodes[node]
      configuration.tls = try name.map {
        try TLS(
          certificate: "\(folder)/\($0).pem", key: "\(folder)/\($0).key",
          roots: folder + "/roots.pem")
      }
      return configuration
    }
    let first = try await Replicated.start(Counter(), configuration(1))
    let second = try await Replicated.start(Counter(), configuration(2))
    try await first.propose(1)
    await first.stop()
    for name in ["other", nil] {
      let error = await failure {
        try await Replicated.recover(Counter(), configuration(1, name), lost: [2])
      }
      #expect(error?.message.contains("node 2 is in `lost`, but may still run") == true)
    }
    await second.stop()
    #expect(try await Replicated.recover(Counter(), configuration(1), lost: [2]).recovered != [])
  }
}
