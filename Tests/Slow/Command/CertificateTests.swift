import CycladesSupport
import ArgumentParser
import CycladesPaxos
import CycladesServer
import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesCommand
@testable import CycladesCommandTests

extension Scratch {
  /// Issues `NAME.pem` and `NAME.key` under `roots.pem`, which is created on first use.
  fileprivate func issue(_ name: String, key: String = "ed25519", _ extensions: String...) throws {
    try run(
      """
      new() { openssl req -x509 -nodes -days 1 "$@"; }
      [ -e roots.pem ] || new -newkey ed25519 -subj /CN=roots -keyout roots.key -out roots.pem
      new -newkey \(key) -subj /CN=\(name) -CA roots.pem -CAkey roots.key -keyout \(name).key \
      -out \(name).pem -addext basicConstraints=critical,CA:FALSE \
      \(extensions.map { "-addext \($0)" }.joined(separator: " "))
      """)
  }

  fileprivate func tls(_ certificate: String, key: String? = nil) throws -> TLS {
    try TLS(certificate: path("\(certificate).pem"), key: path("\(key ?? certificate).key"))
  }

  fileprivate func flags(_ name: String) -> [String] {
    [
      "--tls-certificate", path("\(name).pem"), "--tls-key", path("\(name).key"), "--tls-roots",
      path("roots.pem"),
    ]
  }
}

private let silent = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

@Suite("Certificates")
struct CertificateTests {
  @Test("a key of another type than the certificate is refused, at the start and at renewal")
  func keyTypes() async throws {
    let scratch = try Scratch()
    let keys = ["rsa": "rsa:2048", "ec": "ec -pkeyopt ec_paramgen_curve:P-256", "ed": "ed25519"]
    for (name, key) in keys { try scratch.issue(name, key: key) }
    for old in keys.keys {
      for new in keys.keys where new != old {
        let message = await failure { _ = try scratch.tls(new, key: old) }
        #expect(message.contains("does not match the certificate"), "\(new) with \(old)")
      }
    }
    try scratch.run("cp rsa.pem node.pem; cp rsa.key node.key")
    let tls = try scratch.tls("node")
    try scratch.run("mv ec.pem node.pem")
    #expect(tls.refresh()?.contains("does not match the certificate") == true)
    try scratch.run("mv ec.key node.key")
    #expect(tls.refresh() == nil)
  }

  @Test("a key with a passphrase is refused without a prompt")
  func passphrase() async throws {
    let scratch = try Scratch()
    try scratch.issue("node", key: "ec -pkeyopt ec_paramgen_curve:P-256")
    for format in ["", "-traditional"] {
      try scratch.run(
        "openssl pkey -in node.key -aes128 -passout pass:1234 \(format) -out locked.key")
      let message = await failure { _ = try scratch.tls("node", key: "locked") }
      #expect(message.contains("locked.key: it is protected by a passphrase"), "\(message)")
    }
  }

  @Test("a node with peers needs clientAuth, also after a renewal; a sole node does not")
  func clientAuth() async throws {
    let scratch = try Scratch()
    try scratch.issue("server", "extendedKeyUsage=serverAuth")
    try scratch.issue("both", "extendedKeyUsage=serverAuth,clientAuth")
    func checked(_ name: String, peers: String) throws -> StoreServerConfiguration {
      let flags = ["--id", "1", "--listen", ":1", "--plain", ":2", "--data", "d", "--peers", peers]
      let configuration = try ServeSettings.parse(flags + scratch.flags(name)).serverConfiguration()
      try ServeCommand.checkCertificate(of: configuration, silent)
      return configuration
    }
    let pair = "1=127.0.0.1:3,2=127.0.0.1:4"
    _ = try checked("server", peers: "1=127.0.0.1:3")
    #expect(await failure { _ = try checked("server", peers: pair) }.contains("for clientAuth"))
    let configuration = try checked("both", peers: pair)
    try scratch.run("mv server.pem both.pem; mv server.key both.key")
    #expect(configuration.reactor.frameTLS?.refresh()?.contains("for clientAuth") == true)
    #expect(configuration.tls?.refresh() == nil)
  }

  @Test("the documented certificates pass the strict checks that Python 3.13 makes")
  func recipe() throws {
    let page = try String(
      contentsOfFile: Scratch.repository + "/docs/server/secure.md", encoding: .utf8)
    let commands = page.replacing("\\\n", with: "").split(separator: "\n")
      .filter { $0.hasPrefix("openssl req") }
    try #require(commands.count == 2)
    try Scratch().run(
      commands.joined(separator: "\n") + """

        for purpose in sslserver sslclient; do
          openssl verify -x509_strict -purpose $purpose -verify_hostname localhost \
        -verify_ip 127.0.0.1 -CAfile roots.pem node.pem
        done
        """)
  }

  // The environment is that of a process of its own.
  @Test("commands verify the host name that they are given", .timeLimit(.minutes(2)))
  func hostNames() async {
    await #expect(processExitsWith: .success) {
      let scratch = try Scratch()
      try scratch.issue("right", "subjectAltName=DNS:localhost")
      try scratch.issue("wrong", "subjectAltName=DNS:db.example")
      unsafe setenv("CYCLADES_TLS_ROOTS", scratch.path("roots.pem"), 1)
      for name in ["right", "wrong"] {
        var configuration = StoreServerConfiguration(
          node: 1, peers: [1: .loopback(port: try freePorts(1)[0])], directory: scratch.path(name))
        configuration.tls = try scratch.tls(name)
        let server = StoreServer(configuration, logger: silent)
        try server.start()
        let port = try #require(server.addresses).plain.port
        func run(_ words: String..., at host: String) async -> String {
          await failure {
            let command = try RootCommand.parseAsRoot(words + ["--connect", "\(host):\(port)"])
            var asynchronous = try #require(command as? any AsyncParsableCommand)
            try await asynchronous.run()
          }
        }
        let join = try ServeSettings.parse(
          ["--id", "2", "--join", "localhost:\(port)", "--data", scratch.path("2")]
            + scratch.flags("right"))
        var messages = [
          await run("status", at: "localhost"),
          await failure { _ = try await join.joinedCluster(silent) },
        ]
        try #require(await run("status", at: "127.0.0.1").contains("IP address mismatch"))
        if name == "right" {
          try #require(messages == ["", ""])
        } else {
          messages.append(await run("nodes", at: "localhost"))
          messages.append(await run("backup", "--output", scratch.path("copy"), at: "localhost"))
          try #require(messages.allSatisfy { $0.contains("hostname mismatch") }, "\(messages)")
          unsafe setenv("CYCLADES_TLS_SERVER_NAME", "db.example", 1)
          try #require(await run("status", at: "localhost") == "")
          unsafe setenv("CYCLADES_TLS_SERVER_NAME", "other.example", 1)
          try #require(await run("status", at: "127.0.0.1").contains("hostname mismatch"))
        }
        await server.stop()
      }
    }
  }
}
