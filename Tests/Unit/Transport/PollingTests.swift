import CCycladesTesting
import Testing

extension TransportTests {
  @Suite("adaptive polling")
  struct PollingTests {
    @Test(
      "a reactor learns to poll in the brief waits of a rhythm, and in no others",
      arguments: [0, .max, 0x5555_5555_5555_5555, 0x9249_2492_4924_9249, 0x3333_3333_3333_3333]
        as [UInt64])
    func rhythm(brief: UInt64) {
      #expect(cyc_testing_polled_waits(brief) >> 32 == brief >> 32)
    }

    @Test("a reactor that has become idle stops polling")
    func idle() {
      #expect(cyc_testing_polled_waits(0xFFFF_FFFF) >> 36 == 0)
    }
  }
}
