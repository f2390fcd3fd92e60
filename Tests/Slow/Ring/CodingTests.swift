import CycladesRing
import Testing

@testable import CycladesRingTests

extension BadInputTests {
  @Test("a ring holds as many members as it says")
  func mostMembers() throws {
    var builder = try RingBuilder(pointsPerUnit: 1)
    for number in 1...Ring.maximumMembers { try builder.add(Member(id: "\(number)")) }
    let ring = try builder.build()
    #expect(ring.pointCount == Ring.maximumMembers)
    #expect(ring.preferenceList(ofPosition: 0, count: .max).count == Ring.maximumMembers)
    #expect(try Ring(bytes: ring.bytes) == ring)
  }
}
