import CCycladesTesting
import CycladesTransport
import Glibc
import Testing

extension TransportTests {
  /// Each test has a process of its own for its seccomp filters, of which the latest wins. They do
  /// not see the operations of io_uring, so the reactor uses epoll.
  @Suite("RWF_DSYNC refused by the system", .serialized)
  struct DurableWriteTests {
    @Test("a durable write becomes a write and a sync, and the flag is tried only once")
    func fallback() async {
      await #expect(processExitsWith: .success) {
        for refusal in [EOPNOTSUPP, ENOSYS, EINVAL, EPERM] {
          try #require(cyc_testing_refuse_dsync(refusal, 0) == 0)
          try await writeDurably(results: [1500, 1500], writes: 5, syncs: 2)
        }
      }
    }

    @Test("a sync that fails is reported and not retried")
    func failedSync() async {
      await #expect(processExitsWith: .success) {
        for failure in [EIO, ENOSPC] {
          try #require(cyc_testing_refuse_dsync(failure, 0) == 0)
          try await writeDurably(results: [-Int(failure)], writes: 1, syncs: 0)
        }
        for failure in [EIO, EINVAL] {
          try #require(cyc_testing_refuse_dsync(EOPNOTSUPP, failure) == 0)
          try await writeDurably(results: [-Int(failure)], writes: 3, syncs: 1)
        }
      }
    }
  }
}

/// Makes one write for each result. Its 1,500 slices take two system calls.
private func writeDurably(results expected: [Int], writes: UInt64, syncs: UInt64) async throws {
  let file = ScratchFile()
  let descriptor = file.descriptor
  let end = try await withReactor(.on(.epoll)) { _ in
  } body: { _, thread in
    for (index, result) in expected.enumerated() {
      let bytes = pattern(1500, seed: UInt64(index + 1))
      let results = try await onReactor(of: thread) { reactor in
        let completion = TransportTests.FileTests.Results()
        let block = try! Bytes(copying: bytes, in: reactor.pool)
        reactor.write(
          bytes.indices.map { block.slice($0..<$0 + 1) }, to: descriptor, at: 0, durable: true,
          completion: completion, token: 0)
        return completion.results
      }
      try #require(await results.wait { !$0.isEmpty })
      try #require(results.value == [0: result])
      if result > 0 { try #require(contents(of: file.descriptor) == bytes) }
    }
  }
  try #require(end.fileWrites == writes && end.fileSyncs == syncs)
}
