import CycladesReplication
import CycladesStore
import CycladesTransport

/// Resolves each `$` of an XREAD to its stream's last ID. That is done once, before the wait,
/// because `$` would later mean a newer entry.
struct StreamEnds {
  let packed: [UInt8]
  private let words: [[UInt8]]
  private let places: [Int]

  /// `nil` for a request without a `$`.
  init?(_ arguments: borrowing Arguments, _ keys: [[UInt8]]) {
    var words: [[UInt8]] = []
    for index in 1..<arguments.count { words.append([UInt8](copying: arguments[index])) }
    let names = words.count - keys.count
    let places = words.indices.filter { $0 >= names && words[$0] == [UInt8(ascii: "$")] }
    guard !keys.isEmpty, !places.isEmpty, arguments.equals(0, "XREAD") else { return nil }
    packed = PackedCommand.ends(of: places.map { keys[$0 - names] })
    (self.words, self.places) = (words, places)
  }

  /// The packed request with the IDs from a shard's reply in place of `$`.
  func resolved(_ reply: RawSpan, _ command: Command, _ version: RESPVersion) -> [UInt8] {
    var words = words
    for (place, name) in zip(places, RESPReader.strings(reply)) { words[place] = name }
    return PackedCommand.pack(command, words, version)
  }
}

extension Command {
  /// Whether a blocking command may block: a stream read does only with BLOCK.
  func mayWait(_ arguments: borrowing Arguments) -> Bool {
    group != .stream || blockPosition(arguments) != nil
  }

  /// Thirty years, in seconds.
  private static let timeoutMax = 1e9

  /// The timeout of a blocking command in seconds, 0 for none; `nil` if the argument is invalid,
  /// which the shard then reports.
  func timeout(_ arguments: borrowing Arguments) -> Double? {
    if group == .stream {
      guard let position = blockPosition(arguments), let time = arguments.integer(position + 1),
        time >= 0
      else { return nil }
      return min(Double(time) / 1000, Self.timeoutMax)
    }
    let isFirst = name == "blmpop" || name == "bzmpop"
    let text = arguments.string(isFirst ? 1 : arguments.count - 1)
    guard let seconds = Double(text), seconds >= 0, seconds < Self.timeoutMax else { return nil }
    return seconds
  }

  /// The group of an XREADGROUP, if it reads only the new entries of so many streams.
  func consumerGroup(_ arguments: borrowing Arguments, keyCount: Int) -> [UInt8]? {
    guard name == "xreadgroup" else { return nil }
    for index in arguments.count - keyCount..<arguments.count where arguments.string(index) != ">" {
      return nil
    }
    for index in 1..<arguments.count - 1 where arguments.equals(index, "GROUP") {
      return [UInt8](copying: arguments[index + 1])
    }
    return nil
  }

  /// From which side of a list the command pops.
  func isFromLeft(_ arguments: borrowing Arguments) -> Bool {
    switch name {
    case "brpop": return false
    case "blmpop":
      for index in 2..<arguments.count where arguments.equals(index, "RIGHT") { return false }
      return true
    default: return true
    }
  }
}
