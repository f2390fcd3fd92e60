internal import CycladesStateMachine

/// The options of a command that takes a ``FieldList``.
protocol FieldOptions {
  /// Reads some more of them; returns false after replying with an error.
  mutating func read(_ call: borrowing Invocation, _ range: Range<Int>, _ reply: inout Reply)
    -> Bool
}

extension ExpiryCondition: FieldOptions {}

/// The arguments `FIELDS numfields field...`, in which each field may be followed by a value.
struct FieldList {
  /// The positions of the fields among the arguments.
  let positions: StrideTo<Int>
  let count: Int

  static let mismatch: StaticString =
    "ERR numfields should be greater than 0 and match the provided number of fields"

  /// Reads a list that follows the key, of a command without options; `nil` after replying with an
  /// error. Like Valkey, it does not check the word `FIELDS`.
  init?(_ call: borrowing Invocation, or error: StaticString = mismatch, _ reply: inout Reply) {
    guard let count = call[2].integer else {
      reply.appendNotInteger()
      return nil
    }
    guard count == Int64(call.count - 3) else {
      reply.appendError(error)
      return nil
    }
    (positions, self.count) = (stride(from: 3, to: call.count, by: 1), Int(count))
  }

  /// Reads a list and the options from `start` on; `nil` after replying with an error. Valkey takes
  /// options before the list, and Redis also after it.
  ///
  /// - Parameter width: the arguments per field.
  init?(
    _ call: borrowing Invocation, from start: Int, width: Int = 1,
    _ options: inout some FieldOptions, _ reply: inout Reply
  ) {
    var word = start
    while word < call.count - 1, !call.arguments.equals(word, "FIELDS") { word += 1 }
    guard word < call.count - 1 else {
      reply.appendError(Self.mismatch)
      return nil
    }
    guard options.read(call, start..<word, &reply) else { return nil }
    guard let count = call[word + 1].integer else {
      reply.appendNotInteger()
      return nil
    }
    let first = word + 2
    var ignored = Reply()
    guard count > 0, count <= Int64((call.count - first) / width),
      options.read(call, first + Int(count) * width..<call.count, &ignored)
    else {
      reply.appendError(Self.mismatch)
      return nil
    }
    self.count = Int(count)
    positions = stride(from: first, to: first + Int(count) * width, by: width)
  }
}

/// The options of HGETEX and HSETEX. Each may be repeated, but excludes the others of its group.
struct FieldTTLOptions: FieldOptions {
  enum TTL: Equatable {
    case keep
    case remove
    case set(TimeUnit, TimeBase)
  }

  private let isSet: Bool
  private(set) var ttl: TTL?
  /// The position of the time that belongs to ``TTL/set(_:_:)``.
  private var timePosition = 0
  /// XX or NX.
  private(set) var keyMustExist: Bool?
  /// FXX or FNX.
  private(set) var fieldsMustExist: Bool?

  /// - Parameter isSet: whether the command is HSETEX.
  init(isSet: Bool) { self.isSet = isSet }

  mutating func read(_ call: borrowing Invocation, _ range: Range<Int>, _ reply: inout Reply)
    -> Bool
  {
    func choose<Choice: Equatable>(_ choice: Choice, _ group: inout Choice?) -> Bool {
      defer { group = choice }
      return group == nil || group == choice
    }
    var index = range.lowerBound
    while index < range.upperBound {
      var isValid = false
      if let kind = Self.timeKind(call, index), index + 1 < range.upperBound {
        index += 1
        timePosition = index
        isValid = choose(kind, &ttl)
      } else if call.arguments.equals(index, isSet ? "KEEPTTL" : "PERSIST") {
        isValid = choose(isSet ? .keep : .remove, &ttl)
      } else if isSet, call.arguments.equals(index, "NX") || call.arguments.equals(index, "XX") {
        isValid = choose(call.arguments.equals(index, "XX"), &keyMustExist)
      } else if isSet, call.arguments.equals(index, "FNX") || call.arguments.equals(index, "FXX") {
        isValid = choose(call.arguments.equals(index, "FXX"), &fieldsMustExist)
      }
      guard isValid else {
        reply.appendSyntaxError()
        return false
      }
      index += 1
    }
    return true
  }

  private static func timeKind(_ call: borrowing Invocation, _ index: Int) -> TTL? {
    if call.arguments.equals(index, "EX") { return .set(.seconds, .relative) }
    if call.arguments.equals(index, "PX") { return .set(.milliseconds, .relative) }
    if call.arguments.equals(index, "EXAT") { return .set(.seconds, .absolute) }
    return call.arguments.equals(index, "PXAT") ? .set(.milliseconds, .absolute) : nil
  }

  /// What the command does to the TTLs of its fields; `nil` after replying with an error.
  func change(_ call: borrowing Invocation, _ reply: inout Reply) -> FieldTTLChange? {
    switch ttl ?? (isSet ? .remove : .keep) {
    case .keep: return .keep
    case .remove: return .remove
    case .set(let unit, let base):
      return call.fieldDeadline(at: timePosition, unit, base, &reply).map { .set($0) }
    }
  }
}

/// What a command does to the TTL of a field.
enum FieldTTLChange: Equatable {
  case keep
  case remove
  /// To milliseconds since 1970.
  case set(Int64)

  var deadline: Int64? {
    if case .set(let deadline) = self { deadline } else { nil }
  }

  /// Whether the field is deleted at once, because log time has reached the expiry time.
  func isPast(_ call: borrowing Invocation) -> Bool {
    guard let deadline else { return false }
    return deadline <= call.time
  }
}

extension Invocation {
  /// Parses the expiry time of fields; replies with an error if it is invalid.
  func fieldDeadline(
    at index: Int, _ unit: TimeUnit, _ base: TimeBase, _ reply: inout Reply
  ) -> Int64? {
    guard let value = self[index].integer else {
      reply.appendNotInteger()
      return nil
    }
    if value >= 0, let deadline = deadline(value, unit, base) { return deadline }
    reply.appendInvalidExpiry(self)
    return nil
  }
}
