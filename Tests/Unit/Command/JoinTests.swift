import CycladesSupport
import ArgumentParser
import CycladesPaxos
import CycladesServer
import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesCommand
@testable import CycladesTools

@Suite(
  "Joining a cluster with TLS")
struct JoinTests {
  // The environment is that of a process of its own.
  @Test(
    "where clients show certificates of other roots, the environment names one, and the error says so"
  )
  func clientRoots() async {
    await #expect(processExitsWith: .success) {
      let folder = FileManager.default.temporaryDirectory.appending(path: "join-\(UUID())")
      try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
      defer { try? FileManager.default.removeItem(at: folder) }
      func path(_ file: String) -> String { folder.appending(path: file).path() }
      let script = URL(filePath: #filePath).deletingLastPathComponent()
      let process = try Process.run(
        script.appending(path: "../../System/certificates.sh"), arguments: [folder.path()])
      process.waitUntilExit()
      let address = SocketAddress.loopback(port: try freePorts(1)[0])
      var configuration = StoreServerConfiguration(
        node: 1, peers: [1: address], directory: path("1"))
      configuration.tls = try TLS(
        certificate: path("node.pem"), key: path("node.key"), roots: path("other-roots.pem"))
      let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
      let server = StoreServer(configuration, logger: logger)
      try server.start()
      let settings = try ServeSettings.parse([
        "--id", "2", "--join", "\(server.addresses!.plain)", "--data", path("2"),
        "--tls-certificate", path("node.pem"), "--tls-key", path("node.key"),
        "--tls-roots", path("roots.pem"), "--tls-client-roots", path("other-roots.pem"),
      ])
      do {
        _ = try await settings.joinedCluster(logger)
        Issue.record("a node's certificate is no client's")
      } catch {
        try #require("\(error)".contains("CYCLADES_TLS_CERTIFICATE"), "\(error)")
      }
      for (name, file) in [
        ("CERTIFICATE", "other.pem"), ("KEY", "other.key"), ("ROOTS", "roots.pem"),
      ] {
        unsafe setenv("CYCLADES_TLS_" + name, path(file), 1)
      }
      let joined = try await settings.joinedCluster(logger)
      try #require(joined?.founders == [1])
      await server.stop()
    }
  }
}
