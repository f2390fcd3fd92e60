import CycladesTransport

/// Measures the time since its creation.
package struct Stopwatch {
  private let start = monotonicNanoseconds()

  var nanoseconds: UInt64 { monotonicNanoseconds() - start }
  package var seconds: Double { Double(nanoseconds) / 1e9 }
  package var text: String { readable(nanoseconds: nanoseconds) }

  package init() {}
}
