import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests.PipelineTests {
  @Test("a client may send all before it reads, as long as there is room for the replies")
  func sentBeforeReadingMuch() throws {
    let server = try FakeServer()
    defer { server.stop() }
    let client = try server.client()
    let value = String(repeating: "v", count: 1 << 20)
    try client.send(pipeline: Array(repeating: ["ECHO", value], count: 135))
    for _ in 0..<135 { #expect(try client.read().text?.utf8.count == 1 << 20) }
  }
}
