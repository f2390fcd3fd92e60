import CycladesTransport
import Foundation
import Testing

/// Certificates in a folder of their own, made by `openssl`.
final class Certificates {
  let folder: URL

  init() throws {
    folder = FileManager.default.temporaryDirectory.appending(path: "tls-\(UUID())")
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    try make()
  }

  /// Makes all of them, again with the same names.
  func make() throws {
    let script = URL(filePath: #filePath).deletingLastPathComponent()
      .appending(path: "../../System/certificates.sh")
    let process = try Process.run(script, arguments: [folder.path()])
    process.waitUntilExit()
    try #require(process.terminationStatus == 0)
  }

  deinit { try? FileManager.default.removeItem(at: folder) }

  func path(_ name: String) -> String { folder.appending(path: name).path() }

  /// What one side shows, if anything, and trusts.
  func tls(
    _ name: String? = nil, roots: String? = "roots", server: TLS.Server = .host
  ) throws -> TLS {
    try TLS(
      certificate: name.map { path("\($0).pem") }, key: name.map { path("\($0).key") },
      roots: roots.map { path("\($0).pem") }, server: server)
  }
}
