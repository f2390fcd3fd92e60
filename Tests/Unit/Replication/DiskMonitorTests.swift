import CycladesPaxos
import Testing

@testable import CycladesReplication

struct DiskMonitorTests {
  private var monitor = DiskMonitor()
  private var now: UInt64 = 0

  /// Returns the number of probes that were begun.
  @discardableResult
  private mutating func pass(milliseconds: Int) -> Int {
    (0..<milliseconds / 10).count { _ in
      now += 10_000_000
      return monitor.tick(now)
    }
  }

  private mutating func write(lasting milliseconds: Int, byteCount: Int = 8192) -> DiskFault? {
    monitor.writeBegan(byteCount: byteCount)
    pass(milliseconds: milliseconds)
    monitor.ended(.write)
    return monitor.fault
  }

  @Test mutating func onlySeveralSlowWritesInARowCount() {
    let faults = [900, 10, 500, 500, 500, 5000, 600, 10].map { write(lasting: $0) }
    #expect(faults == [nil, nil, nil, nil, .slow, .stalled, .slow, nil])
  }

  @Test func aPeersHealthyReactorDoesNotHideTheFaultOfAnother() {
    var faults = PeerDiskFaults()
    faults.note(.stalled, of: 3, reactor: 1, among: 3)
    faults.note(.slow, of: 3, reactor: 2, among: 3)
    faults.note(nil, of: 3, reactor: 0, among: 3)
    #expect(faults.worst == [3: .stalled])
    faults.note(nil, of: 3, reactor: 1, among: 3)
    #expect(faults.worst == [3: .slow])
    faults.note(nil, of: 3, reactor: 0, among: 2)
    #expect(faults.worst.isEmpty)
  }

  @Test mutating func anIdleDiskIsProbed() {
    let probes = pass(milliseconds: 8000)
    #expect(probes == 1 && monitor.fault == .stalled)
    monitor.ended(.probe)
    pass(milliseconds: 500)
    #expect(monitor.isProbing)
    monitor.ended(.probe)
    #expect(monitor.fault == nil)
  }

  @Test mutating func largeWritesAndPausesAreNoFaults() {
    let large = write(lasting: 5000, byteCount: 200 << 20)
    now += 60_000_000_000
    let paused = write(lasting: 10)
    #expect(large == nil && paused == nil)
  }
}
