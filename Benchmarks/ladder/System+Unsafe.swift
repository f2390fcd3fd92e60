import Glibc

/// The monotonic clock at its last tick, which is cheap enough to read for each operation.
func coarseNanoseconds() -> Int {
  var now = timespec()
  unsafe clock_gettime(CLOCK_MONOTONIC_COARSE, &now)
  return 1_000_000_000 * now.tv_sec + now.tv_nsec
}

/// The CPU time of this thread.
func threadTime() -> Duration {
  var time = timespec()
  unsafe clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
  return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
}

extension Int {
  init(littleEndianBytes bytes: [UInt8]) {
    self = unsafe bytes.span.bytes.littleEndianInteger() ?? 0
  }
}

extension String {
  init(utf8 bytes: RawSpan) {
    self = unsafe bytes.withUnsafeBytes { unsafe String(decoding: $0, as: UTF8.self) }
  }

  func withBytes(_ body: (RawSpan) -> Void) {
    var copy = self
    copy.withUTF8 {
      let buffer = UnsafeRawBufferPointer($0)
      unsafe body(buffer.bytes)
    }
  }
}
