internal import CycladesPaxos
package import CycladesStateMachine

/// Merges the replies to the parts of a multi-shard command, as if one shard had executed it.
///
/// Parts may be added in any order. If a part failed, the first error added is the reply.
package struct ReplyJoin {
  private let join: Command.Join
  private let version: RESPVersion
  private var random: SplitMix
  private var sum: Int64 = 0
  private var error: [UInt8]?
  /// The array elements in order of arrival, and the range of each key's element among them.
  private var elements: [UInt8] = []
  private var places: [Range<Int>]

  /// Begins a reply.
  ///
  /// - Parameters:
  ///   - join: how the replies are merged.
  ///   - version: the protocol version of the reply.
  ///   - keyCount: the number of keys in the whole command; only ``Command/Join/gather`` needs it.
  package init(_ join: Command.Join, _ version: RESPVersion, keyCount: Int = 0) {
    self.init(join, version, keyCount: keyCount, seed: .random(in: 0 ... .max))
  }

  /// - Parameter seed: decides among the parts of ``Command/Join/anyOne``, and is evaluated only then.
  package init(
    _ join: Command.Join, _ version: RESPVersion, keyCount: Int = 0,
    seed: @autoclosure () -> UInt64
  ) {
    random = SplitMix(seed: join == .anyOne ? seed() : 0)
    self.join = join
    self.version = version
    places = Array(repeating: 0..<0, count: join == .gather ? keyCount : 0)
  }

  /// Adds the reply of a part.
  ///
  /// - Parameters:
  ///   - reply: the part's reply, in RESP.
  ///   - keys: the ordinals of the part's keys within the whole command, from 0, in the part's
  ///     order.
  package mutating func add(_ reply: RawSpan, keys: [Int] = []) {
    guard reply.byteCount > 0, reply.byte(0) != UInt8(ascii: "-") else {
      if error == nil { error = reply.array }
      return
    }
    switch join {
    case .allOK:
      break
    case .concatenate:
      guard let head = Self.line(reply, at: 0) else { return }
      sum += head.number ?? 0
      elements.append(contentsOf: reply.array.dropFirst(head.end))
    case .anyOne:
      guard reply.byte(0) != UInt8(ascii: "_"), reply.byte(1) != UInt8(ascii: "-") else { return }
      // Reservoir sampling: each reply so far is kept with the same probability.
      sum += 1
      if random.next() % UInt64(sum) == 0 { elements = reply.array }
    case .sum:
      sum += Self.line(reply, at: 0)?.number ?? 0
    case .gather:
      gather(reply, keys)
    }
  }

  private mutating func gather(_ reply: RawSpan, _ keys: [Int]) {
    let base = elements.count
    elements.append(contentsOf: reply.array)
    guard var at = Self.line(reply, at: 0)?.end else { return }
    for key in keys {
      guard let end = Self.elementEnd(reply, at: at) else { return }
      places[key] = base + at..<base + end
      at = end
    }
  }

  /// Appends the whole reply.
  package func finish(into reply: inout Reply) {
    if let error {
      if error.isEmpty { return reply.appendError("ERR a shard gave no reply") }
      return reply.append(contentsOf: error)
    }
    switch join {
    case .allOK:
      reply.appendOK()
    case .sum:
      reply.appendInteger(sum)
    case .concatenate:
      reply.appendArray(Int(sum))
      reply.append(contentsOf: elements)
    case .anyOne:
      if elements.isEmpty { reply.appendNull(version) } else { reply.append(contentsOf: elements) }
    case .gather:
      reply.appendArray(places.count)
      for place in places {
        if place.isEmpty {
          reply.appendNull(version)
        } else {
          reply.append(contentsOf: elements[place])
        }
      }
    }
  }

  /// Where the element that begins at an offset ends: a bulk string, or any element of one line.
  private static func elementEnd(_ reply: RawSpan, at start: Int) -> Int? {
    guard let line = line(reply, at: start) else { return nil }
    guard reply.byte(start) == UInt8(ascii: "$"), let length = line.number, length >= 0 else {
      return line.end
    }
    let end = line.end + Int(length) + 2
    return end <= reply.byteCount ? end : nil
  }

  /// The number on the line that starts at an offset, if it has one, and the offset of the next
  /// line.
  private static func line(_ reply: RawSpan, at start: Int) -> (number: Int64?, end: Int)? {
    var at = start
    while at < reply.byteCount, reply.byte(at) != UInt8(ascii: "\r") { at += 1 }
    guard start < at, at + 2 <= reply.byteCount else { return nil }
    return (reply.extracting(start + 1..<at).integer, at + 2)
  }
}
