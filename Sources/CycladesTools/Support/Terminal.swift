import CycladesTransport
import Glibc

/// Output for people: colour and a progress bar in a terminal, plain lines anywhere else.
///
/// A plain log gets a progress line now and then instead of a bar, so that a long step is never
/// silent. Colour follows `NO_COLOR` and `TERM=dumb`.
package final class Terminal {
  enum Style: String {
    case bold = "1"
    case faint = "2"
    case red = "31"
    case green = "32"
    case cyan = "36"
  }

  private let descriptor: Int32
  private let columns: Int?
  private let isColoured: Bool
  private var hasBar = false
  private var lastPlainProgress = monotonicNanoseconds()

  package init(descriptor: Int32 = STDOUT_FILENO) {
    self.descriptor = descriptor
    columns = environmentVariable("TERM") == "dumb" ? nil : terminalColumns(descriptor)
    isColoured = columns != nil && environmentVariable("NO_COLOR") == nil
  }

  /// Text in a style, or just the text where colour is not wanted.
  func styled(_ text: String, _ style: Style) -> String {
    isColoured ? "\u{1B}[\(style.rawValue)m\(text)\u{1B}[0m" : text
  }

  /// Prints a line, in place of the progress bar if there is one.
  package func line(_ text: String = "") {
    clear()
    lastPlainProgress = monotonicNanoseconds()
    writeAll(text + "\n", to: descriptor)
  }

  /// Shows a line that the next one replaces in a terminal, and follows anywhere else.
  func status(_ text: String) {
    guard columns != nil else { return line(text) }
    writeAll("\r\u{1B}[K\(text)", to: descriptor)
    hasBar = true
  }

  /// Takes the progress bar away.
  package func clear() {
    if hasBar { writeAll("\r\u{1B}[K", to: descriptor) }
    hasBar = false
  }

  /// Shows a step's progress: `fraction` from 0 to 1 if known, and a short description.
  package func progress(_ fraction: Double?, _ text: String) {
    guard let columns else { return plainProgress(fraction, text) }
    let width = fraction == nil ? 0 : min(30, max(10, columns - 45))
    let filled = Int(Double(width) * min(1, max(0, fraction ?? 0)))
    let bar =
      styled(String(repeating: "━", count: filled), .cyan)
      + styled(String(repeating: "━", count: width - filled), .faint)
    let words = text.prefix(max(0, columns - width - 7))
    writeAll("\r\u{1B}[K     \(bar)\(width > 0 ? " " : "")\(words)", to: descriptor)
    hasBar = true
  }

  private func plainProgress(_ fraction: Double?, _ text: String) {
    let now = monotonicNanoseconds()
    guard now - lastPlainProgress >= 1_000_000_000 else { return }
    lastPlainProgress = now
    let share = fraction.map { "\(Int($0 * 100)) %, " } ?? ""
    writeAll("     ... \(share)\(text)\n", to: descriptor)
  }
}

extension Int {
  /// The number with its thousands grouped: 1,234,567.
  package var grouped: String {
    let digits = Array(String(magnitude))
    var text = self < 0 ? "-" : ""
    for (index, digit) in digits.enumerated() {
      if index > 0 && (digits.count - index) % 3 == 0 { text.append(",") }
      text.append(digit)
    }
    return text
  }
}

extension String {
  /// The string padded with trailing spaces to `width`.
  func padding(to width: Int) -> String {
    self + String(repeating: " ", count: Swift.max(0, width - count))
  }
}

/// Formats a duration with three significant digits and a unit.
package func readable(nanoseconds: UInt64) -> String {
  let (value, unit): (Double, String) =
    switch nanoseconds {
    case ..<1_000_000: (Double(nanoseconds) / 1e3, "us")
    case ..<1_000_000_000: (Double(nanoseconds) / 1e6, "ms")
    default: (Double(nanoseconds) / 1e9, "s")
    }
  return "\(decimal(value, places: value < 9.995 ? 2 : value < 99.95 ? 1 : 0)) \(unit)"
}

/// A number with a fixed count of decimal places.
package func decimal(_ value: Double, places: Int) -> String {
  guard places > 0 else { return String(Int(value.rounded())) }
  let scaled = Int((value * pow(10, Double(places))).rounded())
  let digits = String(scaled.magnitude)
  let padded = String(repeating: "0", count: max(0, places + 1 - digits.count)) + digits
  return (scaled < 0 ? "-" : "") + padded.dropLast(places) + "." + padded.suffix(places)
}
