/// Measures the time since its creation.
struct Stopwatch {
  private let start = monotonicNanoseconds()

  var nanoseconds: UInt64 { monotonicNanoseconds() - start }
  var seconds: Double { Double(nanoseconds) / 1e9 }
  var text: String { readable(nanoseconds: nanoseconds) }
}
