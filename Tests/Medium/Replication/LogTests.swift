import CycladesPaxos
import CycladesTransport
import Foundation
import Glibc
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

extension LogTests {
  /// Small writes go past the page cache, and zeros ahead of them through it: a page that had to do with
  /// both would take back what is in the log.
  @Test("zeros that are written ahead leave alone what is written meanwhile")
  func zerosAhead() throws {
    for _ in 0..<40 {
      let fixture = LogFixture()
      for slot in 1...3 as ClosedRange<Slot> {
        try fixture.write([[(0, slot, 10)]])
        let segment = try Files.open(fixture.segment, O_RDWR)
        try Files.sync(segment, fixture.segment)
        Files.evictPages(segment)
        Files.close(segment)
        #expect(try fixture.recover().groups[0].index.last == slot)
      }
    }
  }
}
