/// An argument of a command: a string, bytes, or a number, which is sent in decimal.
public protocol StoreArgument: Sendable {
  /// Appends the argument's bytes.
  func append(to bytes: inout [UInt8])
}

extension String: StoreArgument {
  /// Appends the string as UTF-8.
  public func append(to bytes: inout [UInt8]) { bytes.append(contentsOf: utf8) }
}

extension Substring: StoreArgument {
  /// Appends the string as UTF-8.
  public func append(to bytes: inout [UInt8]) { bytes.append(contentsOf: utf8) }
}

extension [UInt8]: StoreArgument {
  /// Appends the bytes.
  public func append(to bytes: inout [UInt8]) { bytes += self }
}

extension StoreArgument where Self: BinaryInteger {
  /// Appends the number in decimal.
  public func append(to bytes: inout [UInt8]) { bytes.append(contentsOf: String(self).utf8) }
}

extension Int: StoreArgument {}
extension Int8: StoreArgument {}
extension Int16: StoreArgument {}
extension Int32: StoreArgument {}
extension Int64: StoreArgument {}
extension UInt: StoreArgument {}
extension UInt8: StoreArgument {}
extension UInt16: StoreArgument {}
extension UInt32: StoreArgument {}
extension UInt64: StoreArgument {}

extension Double: StoreArgument {
  /// Appends the number as Swift prints it, which parses back to the same value.
  public func append(to bytes: inout [UInt8]) { bytes.append(contentsOf: String(self).utf8) }
}

/// A command with its arguments, for ``StoreClient/sendAll(_:)`` and
/// ``StoreClient/transaction(_:)``.
public struct StoreCommand: Sendable {
  let words: [[UInt8]]

  /// Makes a command from its name and arguments, including keys, in the order of the Redis
  /// command.
  public init(_ name: String, _ arguments: any StoreArgument...) {
    self.init(name, arguments: arguments)
  }

  /// Makes a command from its name and an array of arguments.
  public init(_ name: String, arguments: [any StoreArgument]) {
    var words = [Array(name.utf8)]
    words.reserveCapacity(arguments.count + 1)
    for argument in arguments {
      var word: [UInt8] = []
      argument.append(to: &word)
      words.append(word)
    }
    self.words = words
  }

  /// The command's name, as it was given.
  public var name: String { String(decoding: words[0], as: UTF8.self) }
}

/// Encodes requests as RESP arrays of bulk strings.
package enum RequestEncoding {
  /// Encodes a whole request.
  package static func request(_ words: [[UInt8]]) -> [UInt8] {
    var bytes: [UInt8] = []
    appendHead(words.count, to: &bytes)
    return bytes + self.words(words)
  }

  /// Encodes the words of a request, without the array header.
  static func words(_ words: [[UInt8]]) -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(words.reduce(0) { $0 + $1.count + 16 })
    for word in words { append(word, to: &bytes) }
    return bytes
  }

  static func appendHead(_ count: Int, to bytes: inout [UInt8]) {
    bytes.append(UInt8(ascii: "*"))
    bytes.append(contentsOf: String(count).utf8)
    bytes += [13, 10]
  }

  static func append(_ word: [UInt8], to bytes: inout [UInt8]) {
    bytes.append(UInt8(ascii: "$"))
    bytes.append(contentsOf: String(word.count).utf8)
    bytes += [13, 10]
    bytes += word
    bytes += [13, 10]
  }

  static func append(_ word: String, to bytes: inout [UInt8]) {
    append(Array(word.utf8), to: &bytes)
  }
}
