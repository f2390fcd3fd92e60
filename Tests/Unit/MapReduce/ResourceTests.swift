import CycladesSupport
import CycladesTransport
import Testing

@testable import CycladesMapReduce

@Suite("Cgroup limits and task reports")
struct ResourceTests {
  @Test(
    "threads and memory follow the limits of a cgroup's ancestors",
    arguments: [
      (
        "0::/a/b",
        ["a/cpu.max": "50000 100000", "a/memory.max": "1073741824", "a/b/cpu.max": "max 100000"]
      ),
      (
        "2:cpu,cpuacct:/a\n1:memory:/a",
        [
          "cpu/cpu.cfs_quota_us": "90000", "cpu/cpu.cfs_period_us": "100000",
          "memory/a/memory.limit_in_bytes": "1073741824",
        ]
      ),
    ])
  func cgroups(membership: String, files: [String: String]) throws {
    let root = try TemporaryFolder()
    _ = try shell(
      "cd '\(root.path)'; mkdir -p proc/self sys/fs/cgroup; cd sys/fs/cgroup; mkdir -p a/b cpu memory/a"
    )
    try root.write("proc/self/cgroup", membership)
    for (name, text) in files { try root.write("sys/fs/cgroup/\(name)", text + "\n") }
    #expect(SystemLimits(root: root.path).processorCount == 1)
    #expect(MemoryShare.affordable(processes: 2, SystemLimits(root: root.path)) == 320 << 20)
  }

  @Test("named counters and uploads are a list of integers to a job log of format 1")
  func extras() throws {
    let info = PartInfo(
      byteCount: 1, recordCount: 2, digest: 3, counters: Array(0..<16), namedCounters: ["a.b": -4],
      upload: ["id", "tag"])
    let payload = info.payload
    #expect(try PartInfo(payload) == info)
    #expect(payload.count == 32 + 8 * Int(payload[24]))
  }
}
