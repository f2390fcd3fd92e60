import CycladesTransport
import Logging

/// Addresses on which nothing listens: from `firstPort` on, or else at random.
func freeAddresses(count: UInt16, from firstPort: UInt16?) async throws -> [String] {
  if let firstPort { return try await probe(firstPort...firstPort + (count - 1)) }
  for _ in 1...100 {
    // Below the ephemeral ports, which any outgoing connection may take.
    let port = UInt16.random(in: 18_000..<21_000)
    if let addresses = try? await freeAddresses(count: count, from: port) { return addresses }
  }
  throw Failure("found no free ports on 127.0.0.1. Choose some with --port")
}

private func probe(_ ports: ClosedRange<UInt16>) async throws -> [String] {
  let logger = Logger(label: "ports")
  try await withReactors(count: 1, logger: logger) { reactors in
    for port in ports {
      try await ConnectionServer.bind(to: .loopback(port: port), on: reactors, logger: logger)
        .shutDown()
    }
  }
  return ports.map { "127.0.0.1:\($0)" }
}
