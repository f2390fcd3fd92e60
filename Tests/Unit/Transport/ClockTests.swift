import CycladesTransport
import Foundation
import Testing

extension TransportTests {
  @Suite("clock", .serialized)
  struct ClockTests {
    /// Runs a program where the machine seems to have slept for a day; its status.
    private static func runAfterSleep(_ program: [String]) throws -> Int32 {
      let process = try Process.run(
        URL(filePath: "/usr/bin/unshare"),
        arguments: ["--user", "--map-root-user", "--time", "--boottime", "86400", "--fork"]
          + program)
      process.waitUntilExit()
      return process.terminationStatus
    }

    @Test(
      "timers are on time also when the machine has slept",
      .enabled(if: (try? runAfterSleep(["true"])) == 0, "needs namespaces for the clock"))
    func timersAfterSleep() async throws {
      let timers = [
        CommandLine.arguments[0], "--testing-library", "swift-testing", "--filter",
        "TimerTests/punctuality",
      ]
      #expect(try await blocking { try Self.runAfterSleep(timers) } == 0)
    }

    @Test("the clock goes on while the machine sleeps, so that leases run out meanwhile")
    func suspension() async throws {
      // The kernel counts its uptime, in seconds, by that clock.
      func uptime() throws -> Double {
        let text = try String(contentsOfFile: "/proc/uptime", encoding: .utf8)
        return try #require(text.split(separator: " ").first.flatMap { Double($0) })
      }
      let before = try uptime()
      let now = Shared<[Instant]>([Instant.current()])
      _ = try await withReactor { reactor in
        now.update { $0.append(reactor.clock) }
      } body: { _, _ in
        let range = before - 0.1...(try uptime()) + 0.1
        for instant in now.value { #expect(range.contains(Double(instant.nanoseconds) / 1e9)) }
      }
    }
  }
}
