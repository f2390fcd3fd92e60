/// A command with its arguments, for ``StoreClient/sendAll(_:)`` and
/// ``StoreClient/transaction(_:)``.
public struct StoreCommand: Sendable {
  /// The words as RESP bulk strings, without the array header.
  private(set) var encoded: [UInt8] = []
  private(set) var wordCount = 0

  /// Makes a command from its name and arguments, including keys, in the order of the Redis
  /// command.
  public init(_ name: String, _ arguments: any StoreArgument...) {
    self.init(name, arguments: arguments)
  }

  /// Makes a command from its name and an array of arguments.
  public init(_ name: String, arguments: [any StoreArgument]) {
    // Most commands fit, so that they take one allocation.
    encoded.reserveCapacity(152)
    append(name)
    for argument in arguments { append(argument) }
  }

  /// Makes a command from its words, of which there is at least one.
  init(words: [[UInt8]]) { append(contentsOf: words) }

  init(_ small: SmallCommand, in batch: [UInt8]) {
    (encoded, wordCount) = (Array(batch[small.range]), small.wordCount)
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
  public var name: String { String(decoding: encoded[word(at: 0)], as: UTF8.self) }

  /// The name for messages, which an unknown command could otherwise make of any length.
  var shortName: String { String(decoding: encoded[word(at: 0)].prefix(64), as: UTF8.self) }

  mutating func append(_ argument: some StoreArgument) {
    RequestEncoding.append(argument: argument, to: &encoded)
    wordCount += 1
  }

  mutating func append(contentsOf arguments: some Sequence<some StoreArgument>) {
    for argument in arguments { append(argument) }
  }

  mutating func append(wordsOf command: StoreCommand) {
    encoded += command.encoded
    wordCount += command.wordCount
  }

  /// Where in `encoded` the bytes are of the word whose header is at `offset`.
  func word(at offset: Int) -> Range<Int> {
    var (position, length) = (offset + 1, 0)
    while encoded[position] != 13 {
      length = length * 10 + Int(encoded[position] - UInt8(ascii: "0"))
      position += 1
    }
    return position + 2..<position + 2 + length
  }

  func word(after previous: Range<Int>) -> Range<Int> { word(at: previous.upperBound + 2) }

  func hasWord(_ keyword: String) -> Bool {
    var offset = 0
    while offset < encoded.count {
      let range = word(at: offset)
      if range.count == keyword.utf8.count, encoded[range].isKeyword(keyword) { return true }
      offset = range.upperBound + 2
    }
    return false
  }

  /// The words, which share the command's storage.
  var words: [ArraySlice<UInt8>] {
    var offset = 0
    return (0..<wordCount).map { _ in
      let range = word(at: offset)
      offset = range.upperBound + 2
      return encoded[range]
    }
  }

  /// The whole request.
  var request: [UInt8] {
    var bytes: [UInt8] = []
    RequestEncoding.appendHead(wordCount, to: &bytes)
    return bytes + encoded
  }
}

extension ArraySlice<UInt8> {
  /// Whether the word is this upper-case keyword, in any letter case.
  func isKeyword(_ keyword: String) -> Bool {
    elementsEqual(keyword.utf8) { $0 & ~0x20 == $1 }
  }
}
