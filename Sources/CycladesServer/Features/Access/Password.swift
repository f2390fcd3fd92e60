import CycladesReplication
import CycladesStore

/// What a client must say before it is served.
struct Password: Equatable {
  private let bytes: [UInt8]

  /// `nil` where there is no password.
  init?(_ text: String?) {
    guard let text, !text.isEmpty else { return nil }
    bytes = Array(text.utf8)
  }

  /// Whether a client knows it. How long that takes tells nothing but the length of what it said.
  func matches(_ guess: RawSpan) -> Bool {
    let guess = [UInt8](copying: guess)
    var difference = guess.count ^ bytes.count
    for (index, byte) in guess.enumerated() {
      difference |= Int(byte ^ bytes[index % bytes.count])
    }
    return difference == 0
  }
}
