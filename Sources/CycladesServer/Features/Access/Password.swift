import CycladesReplication
import CycladesStore

/// A password with which a client authenticates.
struct Password: Equatable {
  private let bytes: [UInt8]

  /// `nil` for a missing or empty password.
  init?(_ text: String?) {
    guard let text, !text.isEmpty else { return nil }
    bytes = Array(text.utf8)
  }

  /// Compares in constant time: the duration depends only on the length of the guess.
  func matches(_ guess: RawSpan) -> Bool {
    let guess = [UInt8](copying: guess)
    var difference = guess.count ^ bytes.count
    for (index, byte) in guess.enumerated() {
      difference |= Int(byte ^ bytes[index % bytes.count])
    }
    return difference == 0
  }
}
