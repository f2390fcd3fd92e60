import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests.PipelineTests {
  @Test("that is so, too, when one reply is much longer than the others, or all come at once")
  func sentBeforeReadingLarge() async throws {
    try await withCluster { cluster in
      let client = try cluster.client(of: 1)
      _ = try client.ask("SETRANGE", "large", "\(10 << 20)", "x")
      _ = try client.ask("SETRANGE", "small", "1023", "x")
      let value = String(repeating: "v", count: 1 << 20)
      let reads = [[String]](repeating: ["GET", "small"], count: 10_000)
      let writes = (0..<20).map { ["SET", "k\($0)", value] }
      for commands in [[["GET", "large"]] + writes, reads + writes] {
        try client.send(pipeline: commands)
        for command in commands {
          let reply = try client.read()
          #expect(command[0] == "SET" ? reply == .ok : reply.text?.isEmpty == false)
        }
      }
    }
  }

  /// A sum that overflows ends the process: every command is asked for the ends of what a number can be.
  @Test("whatever numbers a command comes with, the node goes on")
  func extremeNumbers() throws {
    let server = try FakeServer()
    defer { server.stop() }
    let client = try server.client()
    let ends: [Int64] = [.max, .min, .max / 8, .max / 1000, .min + 1]
    let numbers = ends.map { "\($0)" }
    var count = 0
    for entry in try client.ask("COMMAND").elements {
      guard let name = entry.elements[0].text, name != "shutdown",
        case .integer(let arity) = entry.elements[1]
      else { continue }
      let fewest = abs(arity) - 1
      for number in numbers {
        for more in 0...(arity < 0 ? 3 : 0) {
          let words = [String](repeating: number, count: fewest + more)
          let other = try server.client()
          try other.send([name] + words, [name, "k"] + words.dropFirst())
          other.finishSending()
          while let reply = try? other.read() {
            count += 1
            // This is for bytes that no server of ours sends.
            #expect(!reply.isError("ERR malformed command"), "\(name) \(words)")
          }
        }
      }
    }
    #expect(count > 2000)
    #expect(try client.ask("PING") == .simple("PONG"))
  }
}
