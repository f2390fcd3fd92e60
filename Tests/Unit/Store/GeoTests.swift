import Glibc
import Testing

@testable import CycladesStore

@Suite("Places beyond what a comparison with Redis reaches")
struct GeoTests {
  @Test("sines, cosines and arcsines are those of the C library, but for the last bits")
  func trigonometry() {
    func isClose(_ ours: Double, _ theirs: Double) -> Bool { abs(ours - theirs) <= 4e-16 }
    for step in -5_000...5_000 {
      let part = Double(step) / 5_000
      #expect(isClose(Trigonometry.sine(part * .pi), sin(part * .pi)))
      #expect(isClose(Trigonometry.cosine(part * .pi), cos(part * .pi)))
      #expect(isClose(Trigonometry.arcsine(abs(part)), asin(abs(part))))
    }
  }

  @Test("distances are stored with the same bits on every machine")
  func storedDistances() {
    let call = Harness()
    _ = call.run(
      bytes("GEOADD g 13.361389 38.115556 a 15.087269 37.502669 b -179.9 -85 c 179 84 d"))
    _ = call.run(bytes("GEOSEARCHSTORE t g FROMLONLAT 15 37 BYRADIUS 1e9 mi STOREDIST"))
    let stored = Node(parsing: call.run(bytes("ZRANGE t 0 -1 WITHSCORES")))!.leaves
    #expect(
      stored.map { text($0) } == [
        "b", "35.071058862737644", "a", "118.33573380874013", "d", "4062.709846189564", "c",
        "9110.461355122494",
      ])
  }

  @Test("no number, however large, and no score is too much for a search")
  func extremes() {
    let call = Harness()
    for score in ["inf", "-inf", "-1", "1e300", "-1e300", "1e19", "18446744073709551615", "0.5"] {
      _ = call.run(bytes("ZADD z \(score) m\(score)"))
      #expect(text(call.run(bytes("GEOHASH z m\(score)"))).hasPrefix("*1"))
      for shape in ["BYRADIUS 1e-320", "BYRADIUS inf", "BYBOX inf 0", "BYBOX 1e200 1e308"] {
        for options in ["", "COUNT \(Int64.max)", "COUNT \(Int64.max) ANY", "COUNT 1 DESC"] {
          let reply = text(
            call.run(bytes("GEOSEARCH z FROMMEMBER m\(score) \(shape) mi \(options)")))
          #expect(reply.hasPrefix("*"), "\(shape) \(options): \(reply)")
        }
      }
    }
  }

  @Test("the nearest of many are found while only a few are kept")
  func nearest() {
    let call = Harness()
    for number in 0..<300 {
      _ = call.run(bytes("GEOADD g \(Double(number * 7 % 300) / 10) 0 m\(number * 7 % 300)"))
    }
    let reply = call.run(bytes("GEOSEARCH g FROMLONLAT 0 0 BYRADIUS 9000 km COUNT 3"))
    #expect(text(reply) == "*3\\r\\n$2\\r\\nm0\\r\\n$2\\r\\nm1\\r\\n$2\\r\\nm2\\r\\n")
  }
}
