import CycladesTransport
import Logging

/// Sends lines to an echo server, and compares what comes back.
func exchangeBytes(port: UInt16) async throws {
  let logger = Logger(label: "echo")
  try await withReactors(count: 1, logger: logger) { reactors in
    let server = try await ConnectionServer.bind(
      to: .loopback(port: port), on: reactors, logger: logger)
    async let serving: Void = server.run { connection in
      while let bytes = try await connection.next() { try await connection.write(bytes) }
    }
    show("An echo server listens on \(server.address)")

    let lines = (1...1000).map { "message \($0)" }
    var echoes: [String?] = []
    var client = try await Connection.connect(to: [server.address], on: reactors.next())
    for line in lines {
      try await client.write(line + "\n")
      echoes.append(try await client.nextLine())
    }
    await client.close()
    server.shutDown()
    try await serving
    try check(echoes == lines, "\(lines.count) messages came back unchanged")
  }
}
