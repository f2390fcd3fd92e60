import CycladesTransport

/// A reply, or a part of one, with the context that an error about its shape or content needs.
struct ReplyReader {
  /// What all parts of a reply share. A class, because a reader is copied for each element.
  private final class Whole {
    let reply: StoreReply
    let command: String
    let key: (any StoreArgument)?

    init(_ reply: StoreReply, command: String, key: (any StoreArgument)?) {
      self.reply = reply
      self.command = command
      self.key = key
    }
  }

  private(set) var part: StoreReply
  private var whole: Whole
  var key: (any StoreArgument)? { whole.key }

  init(_ reply: StoreReply, to command: String, key: (any StoreArgument)?) {
    part = reply
    whole = Whole(reply, command: command, key: key)
  }

  /// The reply to a command whose first argument is its key.
  init(_ reply: StoreReply, to command: StoreCommand) {
    self.init(reply, to: command.shortName, key: command.words.dropFirst().first.map { Array($0) })
  }

  /// `nil` if the part is null.
  var optional: ReplyReader? { part.isNull ? nil : self }

  /// The same part, as the value of another key.
  func of(key: any StoreArgument) -> ReplyReader {
    var reader = self
    reader.whole = Whole(whole.reply, command: whole.command, key: key)
    return reader
  }

  func integer() throws(StoreClientError) -> Int { try require(part.integer) }

  func boolean() throws(StoreClientError) -> Bool { try integer() > 0 }

  func double() throws(StoreClientError) -> Double { try require(part.double) }

  func bytes() throws(StoreClientError) -> [UInt8] { try require(part.bytes) }

  /// The part as a string with invalid bytes replaced, for names that must not fail a read.
  func name() throws(StoreClientError) -> String { try require(part.string) }

  /// The elements of an array, which must number `count` if that is given.
  func elements(count: Int? = nil) throws(StoreClientError) -> [ReplyReader] {
    let elements = try require(part.array)
    guard count == nil || count == elements.count else { throw unexpected }
    return elements.map(reading)
  }

  /// The two elements of an array.
  func pair() throws(StoreClientError) -> (ReplyReader, ReplyReader) {
    let elements = try require(part.array)
    guard elements.count == 2 else { throw unexpected }
    return (reading(elements[0]), reading(elements[1]))
  }

  /// The pairs of a map, of an array of pairs, or of an array in which the two alternate.
  func pairs() throws(StoreClientError) -> [(ReplyReader, ReplyReader)] {
    if case .map(let pairs) = part { return pairs.map { (reading($0.key), reading($0.value)) } }
    let elements = try require(part.array)
    if elements.first?.array != nil {
      return try elements.map { element throws(StoreClientError) in try reading(element).pair() }
    }
    guard elements.count.isMultiple(of: 2) else { throw unexpected }
    return stride(from: 0, to: elements.count, by: 2).map {
      (reading(elements[$0]), reading(elements[$0 + 1]))
    }
  }

  /// - Parameter field: That of a hash or stream entry, of which the part is the value.
  func value<Value: Decodable>(
    _ type: Value.Type, of field: @autoclosure () -> (any StoreArgument)? = nil
  ) throws(StoreClientError) -> Value {
    let bytes = try bytes()
    do {
      return try ValueCoding.decode(bytes, as: type)
    } catch {
      let place = field().map { "field \(quoted($0))" } ?? "a value"
      throw undecodable(
        "\(place) is not a valid \(type): \(error.reason). Read it as another type, such as Data")
    }
  }

  func values<Value: Decodable>(_ type: Value.Type) throws(StoreClientError) -> [Value] {
    try require(part.array).map { part throws(StoreClientError) in try reading(part).value(type) }
  }

  /// Members of a sorted set, each with its score.
  func scored<Member: Decodable>(
    _ type: Member.Type
  ) throws(StoreClientError) -> [(member: Member, score: Double)] {
    try pairs().map { pair throws(StoreClientError) in (try pair.0.value(type), try pair.1.double())
    }
  }

  func require<Value>(_ value: Value?) throws(StoreClientError) -> Value {
    guard let value else { throw unexpected }
    return value
  }

  func undecodable(_ problem: String) -> StoreClientError {
    var error = StoreClientError(.undecodable, .done, "\(subject): \(problem)")
    error.reply = whole.reply
    return error
  }

  private var unexpected: StoreClientError {
    var error = StoreClientError(
      .badReply, .done, "unexpected reply to \(subject): \(whole.reply.description.prefix(200))")
    error.reply = whole.reply
    return error
  }

  private var subject: String { key.map { "\(whole.command) \(quoted($0))" } ?? whole.command }

  private func reading(_ part: StoreReply) -> ReplyReader {
    var reader = self
    reader.part = part
    return reader
  }
}

extension StoreReply {
  @inlinable @inline(__always) func optionalBytes(for command: StoreCommand)
    throws(StoreClientError) -> [UInt8]?
  {
    switch self {
    case .bytes(let bytes): bytes
    case .null: nil
    default: try bytes(for: command)
    }
  }

  @usableFromInline func bytes(for command: StoreCommand) throws(StoreClientError) -> [UInt8] {
    try ReplyReader(self, to: command).bytes()
  }
}

extension StoreCommandSender {
  /// Sends a command whose first argument is its key.
  @discardableResult
  nonisolated(nonsending) func call(
    _ name: String, _ key: some StoreArgument, _ arguments: [any StoreArgument] = []
  ) async throws(StoreClientError) -> ReplyReader {
    var command = StoreCommand(name, key: key)
    for argument in arguments { command.append(argument) }
    return ReplyReader(try await send(command), to: name, key: key)
  }

  /// Sends any command. `key` only appears in errors.
  @discardableResult
  nonisolated(nonsending) func call(
    _ name: String, arguments: [any StoreArgument], key: (any StoreArgument)? = nil
  ) async throws(StoreClientError) -> ReplyReader {
    ReplyReader(try await send(StoreCommand(name, arguments: arguments)), to: name, key: key)
  }

  /// Sends a command that counts the items it changed. The server would reject an empty list.
  nonisolated(nonsending) func count(
    _ name: String, _ key: some StoreArgument, items: [any StoreArgument]
  ) async throws(StoreClientError) -> Int {
    items.isEmpty ? 0 : try await call(name, key, items).integer()
  }
}

extension Duration {
  /// Whole milliseconds, rounded up because a key must not expire early. Clamped at 292 years.
  var millisecondsRoundedUp: Int { Int((nanosecondsClamped + 999_999) / 1_000_000) }
}

/// The timeout argument of a blocking pop, in seconds. The server takes 0 for no timeout.
func blockingSeconds(_ timeout: Duration?) -> Double {
  timeout.map { Double(max($0.millisecondsRoundedUp, 1)) / 1000 } ?? 0
}

/// An option with a value, such as `COUNT 5`; nothing if the value is `nil`.
func option(_ name: String, _ value: (some StoreArgument)?) -> [any StoreArgument] {
  value.map { [name, $0] } ?? []
}

/// An option without a value, such as `REV`.
func flag(_ name: String, if isSet: Bool) -> [any StoreArgument] { isSet ? [name] : [] }

/// The names and values of a dictionary in turn, sorted by name.
func alternating(_ values: [String: any StoreArgument]) -> [any StoreArgument] {
  values.sorted { $0.key < $1.key }.flatMap { [$0.key, $0.value] }
}

/// The start of a key or value, in quotes, for an error message.
func quoted(_ argument: some StoreArgument) -> String {
  let bytes = argument.storedBytes
  return StoreReply.bytes(Array(bytes.prefix(100))).description + (bytes.count > 100 ? "..." : "")
}

extension StoreArgument {
  var storedBytes: [UInt8] {
    var bytes: [UInt8] = []
    append(to: &bytes)
    return bytes
  }
}
