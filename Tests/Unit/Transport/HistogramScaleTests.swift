import CycladesSupport
import CycladesTransport
import Testing

@Test(
  "every value falls into a bucket whose upper bound is at most so much above it",
  arguments: [(2, 0.25), (6, 0.016)])
func histogramScale(precisionBits: Int, share: Double) {
  let scale = HistogramScale(precisionBits: precisionBits)
  var random: UInt64 = 1
  for shift in 0..<64 {
    for _ in 0..<200 {
      random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      let value = random >> UInt64(shift)
      let bound = scale.upperBound(of: scale.bucket(of: value))
      #expect(bound >= value)
      #expect(Double(bound - value) <= share * Double(value))
    }
  }
  #expect(scale.bucket(of: .max) == scale.bucketCount - 1)
}
