import Testing

@testable import CycladesTools

@Suite("The time of a restore")
struct RestoreTimeTests {
  @Test(
    arguments: [
      ("1970-01-02T00:00:00Z", 86_400_000), ("1970-01-01T23:59:59.25Z", 86_399_250),
      ("1970-01-02T02:30:00+02:30", 86_400_000), ("1970-01-01T22:00:00-02:00", 86_400_000),
    ] as [(String, UInt64)])
  func accepted(text: String, milliseconds: UInt64) throws {
    #expect(try RestoreCommand.milliseconds(text) == milliseconds)
  }

  @Test(arguments: [
    "2027-01-03T25:05:00Z", "2027-01-03T14:65:00Z", "2027-01-03T14:05:61Z", "2027-02-30T00:00:00Z",
    "2027-01-03T14:05:00Z+02:00", "2027-01-03T14:05:00+02:00 UTC", "2027-01-03T14:05:00+02:75",
    "2027-01-03T14:05:00+25:00", "2027-01-03T14:05:00", "2027-01-03T4:05:00Z", "yesterday",
  ])
  func refused(text: String) {
    #expect(throws: CommandFailure.self) { try RestoreCommand.milliseconds(text) }
  }
}
