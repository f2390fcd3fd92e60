import CycladesTransport
import Logging

/// Ports in a row on which nothing listens: from `chosen` on, or else at random.
func freePorts(count: UInt16, from chosen: UInt16?) async throws -> [UInt16] {
  let logger = Logger(label: "ports")
  return try await withReactors(count: 1, logger: logger) { reactors in
    var cause = ""
    for _ in 1...(chosen == nil ? 100 : 1) {
      // Below the ephemeral ports, which any outgoing connection may take.
      let first = chosen ?? .random(in: 18_000..<21_000)
      let ports = (0..<count).map { first + $0 }
      do {
        for port in ports {
          try await ConnectionServer.bind(to: .loopback(port: port), on: reactors, logger: logger)
            .shutDown()
        }
        return ports
      } catch {
        cause = "\(error)"
      }
    }
    throw Failure("\(cause). The tour needs \(count) free ports in a row: change or omit --port")
  }
}
