import FoundationEssentials

package func isoTime(milliseconds: UInt64) -> String {
  let lastOfYear9999: UInt64 = 253_402_300_799_999
  // The format truncates, and a Double may be just below the millisecond.
  let seconds = (Double(min(milliseconds, lastOfYear9999)) + 0.5) / 1000
  return Date.ISO8601FormatStyle(includingFractionalSeconds: true)
    .format(Date(timeIntervalSince1970: seconds))
}
