import CycladesReplication
import CycladesStore

/// The source of a script or library, shared by the calls of one reactor.
final class ScriptSource {
  let bytes: [UInt8]
  let digest: UInt64
  let uploads = ScriptUploads()
  /// The number of open transactions that call it by name.
  var transactionCount = 0
  private(set) lazy var needs = ScriptNeeds(source: bytes)

  init(_ bytes: [UInt8]) {
    self.bytes = bytes
    digest = StoredScripts.digest(of: bytes.rawSpan)
  }
}

/// The commands that a script may call, among those that need preparation. They are guessed from
/// its words.
struct ScriptNeeds: OptionSet {
  let rawValue: UInt8

  /// TIME
  static let clock = ScriptNeeds(rawValue: 1)
  /// PUBLISH and SPUBLISH
  static let publishing = ScriptNeeds(rawValue: 2)
  /// PUBSUB
  static let subscribers = ScriptNeeds(rawValue: 4)
}

extension ScriptNeeds {
  init(source: [UInt8]) {
    self = []
    // The last eight bytes, without blanks, in lower case and with one kind of quote.
    var window: UInt64 = 0
    for byte in source where byte > UInt8(ascii: " ") {
      window = window << 8 | UInt64(byte == UInt8(ascii: "\"") ? UInt8(ascii: "'") : byte | 0x20)
      for word in Self.words where window & word.mask == word.bits { insert(word.needs) }
    }
  }

  private static let words: [(bits: UInt64, mask: UInt64, needs: ScriptNeeds)] = [
    word("('time'", .clock), word("publish", .publishing), word("pubsub", .subscribers),
  ]

  private static func word(_ text: String, _ needs: ScriptNeeds) -> (UInt64, UInt64, ScriptNeeds) {
    let bits = text.utf8.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
    return (bits, UInt64.max >> (64 - 8 * text.utf8.count), needs)
  }

  /// Some libraries pass the command's name as an argument.
  init(arguments: borrowing Arguments) {
    self = []
    for index in 3..<max(3, arguments.count) {
      if arguments.equals(index, "PUBLISH") || arguments.equals(index, "SPUBLISH") {
        insert(.publishing)
      } else if arguments.equals(index, "PUBSUB") {
        insert(.subscribers)
      }
    }
  }
}

/// A script command as a shard runs it.
struct ScriptCall {
  /// EVAL or one of its variants. Its arguments are those of the client's request.
  let command: Command
  let source: ScriptSource
  /// For a call by name, the function to call; it is empty for EVALSHA.
  var function: [UInt8]?
}

/// The script calls of one command or transaction.
struct ScriptBatch {
  private(set) var isEmpty = true
  private(set) var needs: ScriptNeeds = []
  /// The sources that are called by name, each once.
  private(set) var sources: [ScriptSource] = []
  private(set) var sourceBytes = 0
  private(set) var references: [[UInt8]: ScriptContext.Reference] = [:]
  private var indices: [ObjectIdentifier: Int] = [:]

  /// The size limit of one source, and of all together.
  static let sourceBytesMax = 16 << 20

  /// Whether adding a call would add its source.
  func lacksSource(of call: ScriptCall) -> Bool {
    call.function != nil && indices[ObjectIdentifier(call.source)] == nil
  }

  mutating func add(_ call: ScriptCall, _ arguments: borrowing Arguments) {
    isEmpty = false
    needs.formUnion(call.source.needs.union(ScriptNeeds(arguments: arguments)))
    guard let function = call.function else { return }
    let index = indices[ObjectIdentifier(call.source)] ?? sources.count
    if index == sources.count {
      indices[ObjectIdentifier(call.source)] = index
      sources.append(call.source)
      sourceBytes += call.source.bytes.count
    }
    references[[UInt8](copying: arguments[1])] = .init(source: index, function: function)
  }
}
