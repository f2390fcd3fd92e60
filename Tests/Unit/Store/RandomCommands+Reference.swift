import CycladesSimulator

@testable import CycladesStore

extension RandomCommands {
  /// Draws only the commands and options that `reference` has, and whose replies can be compared.
  init(seed: UInt64, for reference: Reference = .redis7) {
    let isValkey = reference.isValkey
    self.init(seed: seed, isCurrent: isValkey) {
      !["spop", "dump"].contains($0.name) && reference.has($0)
    } admits: {
      !(isValkey && KnownDifference.misleadsValkey($0))
    }
  }

  /// Whether a command's reply depends on the number of keys.
  func counts(_ words: [[UInt8]]) -> Bool {
    ["dbsize", "keys", "scan"].contains(String(decoding: words[0], as: UTF8.self).lowercased())
  }

  /// Commands that fill the pools, of which some hold more than the compact encodings take.
  static var foundation: [[[UInt8]]] {
    var commands: [[[UInt8]]] = []
    for number in 0..<7 {
      for i in 0..<(number < 2 ? 150 : 6) {
        commands += [
          bytes("HSET hash:\(number) m\(i) \(i)"), bytes("RPUSH list:\(number) \(i % 12)"),
          bytes("SADD set:\(number) m\(i)"), bytes("SADD ints:\(number) \(i * 5)"),
          bytes("ZADD zset:\(number) \(i % 9) m\(i)"), bytes("ZADD lex:\(number) 0 m\(i)"),
          bytes("GEOADD geo:\(number) \(51 + i * 37 % 71).\(i) \(24 + i * 17 % 31).\(i) m\(i)"),
        ]
      }
    }
    return commands
  }
}
