import CycladesTransport

/// A command with its arguments, for ``StoreClient/sendAll(_:)`` and
/// ``StoreClient/transaction(_:)``.
public struct StoreCommand: Sendable {
  /// The words as RESP bulk strings, without the array header.
  private(set) var encoded = RequestBytes()
  private(set) var wordCount = 0

  /// Makes a command from its name and arguments, including keys, in the order of the Redis
  /// command.
  public init(_ name: String, _ arguments: any StoreArgument...) {
    self.init(name, arguments: arguments)
  }

  /// Makes a command from its name and an array of arguments.
  public init(_ name: String, arguments: [any StoreArgument]) {
    append(name)
    for argument in arguments { append(argument) }
  }

  /// Makes a command that has no arguments yet.
  @usableFromInline init(named name: String) { append(string: name) }

  /// Makes a command whose first argument is a key.
  @inlinable @inline(__always) init(_ name: String, key: some StoreArgument) {
    self.init(named: name)
    append(key)
  }

  /// Makes a command from its words, of which there is at least one.
  init(words: [[UInt8]]) { append(contentsOf: words) }

  init(_ small: SmallCommand, in batch: [UInt8]) {
    encoded.append(small.range, of: batch)
    wordCount = small.wordCount
  }

  /// Makes the form in which `CYCLADES ONCE` takes a transaction.
  init(transaction commands: [StoreCommand]) {
    self.init("EXEC", commands.count)
    for command in commands {
      append(command.wordCount)
      append(wordsOf: command)
    }
  }

  /// The command's name, as it was given.
  public var name: String { String(decoding: nameBytes, as: UTF8.self) }

  /// The name for messages, which an unknown command could otherwise make of any length.
  var shortName: String { String(decoding: nameBytes.prefix(64), as: UTF8.self) }

  private var nameBytes: [UInt8] { encoded.withSpan { $0.extracting($0.word(at: 0)).array } }

  @usableFromInline mutating func append(string: String) {
    encoded.append(word: string)
    wordCount += 1
  }

  @usableFromInline mutating func append(word: [UInt8]) {
    encoded.append(word: word)
    wordCount += 1
  }

  @usableFromInline mutating func append(integer: Int) {
    RequestEncoding.append(integer, to: &encoded)
    wordCount += 1
  }

  /// Appends the option for a TTL, if there is one.
  @usableFromInline mutating func append(lifetime: Duration?) {
    guard let lifetime else { return }
    append("PX")
    append(lifetime.millisecondsRoundedUp)
  }

  mutating func append(contentsOf arguments: some Sequence<some StoreArgument>) {
    for argument in arguments { append(argument) }
  }

  mutating func append(wordsOf command: StoreCommand) {
    command.encoded.withSpan { encoded.append(span: $0) }
    wordCount += command.wordCount
  }

  /// Whether a word is this upper-case keyword, in any letter case.
  func hasWord(_ keyword: String) -> Bool {
    encoded.withSpan { bytes in
      var offset = 0
      while offset < bytes.byteCount {
        let range = bytes.word(at: offset)
        if range.elementsEqual(keyword.utf8, by: { bytes[byte: $0] & ~0x20 == $1 }) { return true }
        offset = range.upperBound + 2
      }
      return false
    }
  }

  /// The words, which share one array.
  var words: [ArraySlice<UInt8>] {
    let bytes = encoded.array
    var offset = 0
    return (0..<wordCount).map { _ in
      let range = encoded.withSpan { $0.word(at: offset) }
      offset = range.upperBound + 2
      return bytes[range]
    }
  }

  /// The whole request.
  var request: [UInt8] {
    var bytes: [UInt8] = []
    RequestEncoding.appendHead(wordCount, to: &bytes)
    return bytes + encoded.array
  }
}

extension ArraySlice<UInt8> {
  /// Whether the word is this upper-case keyword, in any letter case.
  func isKeyword(_ keyword: String) -> Bool {
    elementsEqual(keyword.utf8) { $0 & ~0x20 == $1 }
  }
}
