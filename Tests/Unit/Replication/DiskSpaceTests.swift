import Testing

@testable import CycladesReplication

@Suite("Room on the disk")
struct DiskSpaceTests {
  private func room(free: Int, of total: Int, snapshot: Int) -> DiskSpace {
    var room = DiskSpace(segmentBytes: 10)
    (room.free, room.total, room.snapshotBytes) = (free, total, snapshot)
    return room
  }

  @Test("a snapshot is begun while there is room for it, and for the log that grows meanwhile")
  func thresholds() {
    // 80 are kept for the log.
    for (free, isShort, isFull) in [(521, false, false), (519, true, false), (279, true, true)] {
      let room = room(free: free, of: 10_000, snapshot: 200)
      #expect(room.isShort == isShort && room.isFull == isFull, "\(free)")
      #expect(room.fits(200))
    }
    #expect(!DiskSpace(segmentBytes: 10).isShort)
  }

  @Test("on a disk that is short for good, a snapshot waits until the log has half of the room")
  func logShare() {
    for (logBytes, isLong) in [(100, false), (101, true)] {
      var room = room(free: 380, of: 10_000, snapshot: 200)
      room.logBytes = logBytes
      #expect(room.isShort && !room.isFull && room.isLogLong == isLong, "\(logBytes)")
    }
  }

  @Test("of a small disk an eighth is kept")
  func smallDisk() {
    #expect(!room(free: 51, of: 400, snapshot: 0).isFull)
    #expect(room(free: 49, of: 400, snapshot: 0).isFull)
  }

  @Test("what cannot be written to its end is not begun, and what is small nearly always can")
  func fits() {
    #expect(!room(free: 220, of: 10_000, snapshot: 200).fits(200))
    #expect(room(free: 20, of: 10_000, snapshot: 5).fits(5))
  }

  @Test("growth is refused by the size of the data, and rewrites once waiting has brought no room")
  func levels() {
    var (gauge, now) = (DiskGauge(), UInt64(0))
    func measure(free: Int, reclaimable: Int, after seconds: UInt64) -> DiskLevel {
      now += seconds * 1_000_000_000
      gauge.update(
        room(free: free, of: 10_000, snapshot: 100), reclaimableBytes: reclaimable, liveBytes: 5000,
        isOutOfSpace: false, now: now)
      return gauge.level
    }
    #expect(measure(free: 500, reclaimable: -100, after: 1) == .normal)
    // Garbage alone.
    #expect(measure(free: 120, reclaimable: 300, after: 1) == .short && gauge.isReclaiming)
    #expect(measure(free: 120, reclaimable: 300, after: 3) == .exhausted && !gauge.isReclaiming)
    #expect(measure(free: 150, reclaimable: 270, after: 1) == .exhausted)
    #expect(measure(free: 175, reclaimable: -100, after: 1) == .short && gauge.isReclaiming)
    #expect(measure(free: 175, reclaimable: -100, after: 1) == .full && !gauge.isBeyondHelp)
    #expect(measure(free: 210, reclaimable: -100, after: 1) == .full)
    #expect(measure(free: 220, reclaimable: -100, after: 1) == .full)
    #expect(measure(free: 220, reclaimable: -100, after: 3) == .normal)
    _ = measure(free: 10, reclaimable: -100, after: 1)
    #expect(measure(free: 10, reclaimable: -100, after: 1) == .exhausted && gauge.isBeyondHelp)
  }
}
