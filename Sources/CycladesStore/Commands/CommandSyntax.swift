/// The arguments of a command, parsed from its usage line:
///
///     set key value [NX | XX] [GET] [EX seconds | PX milliseconds | KEEPTTL]
///     zadd key [NX | XX] (score member)...
///
/// The first word is the name. Uppercase words and symbols are literal tokens, and a token directly
/// before an argument belongs to it. `[ ]` marks what is optional, `|` separates alternatives, `(
/// )` groups, and `...` repeats what precedes it. An argument's type follows from its name, or is
/// given after a colon, as in `increment:double`.
struct CommandSyntax: Sendable {
  /// One argument, or several that belong together.
  struct Argument: Sendable {
    enum Kind: Sendable {
      case value(name: String, type: String)
      /// A literal token.
      case token
      case oneOf([Argument])
      case block([Argument])
    }
    var kind: Kind
    /// The literal token, alone or before the argument.
    var token: String?
    var isOptional = false
    var isRepeated = false
  }

  let name: String
  let arguments: [Argument]

  /// The number of arguments, including the name; negative if it is a minimum.
  var arity: Int {
    let count = Self.count(arguments)
    return count.isExact ? 1 + count.least : -1 - count.least
  }

  /// The words, in lower case, of which the first argument must be one.
  var subcommands: [String] {
    guard arguments.count == 1, !arguments[0].isOptional,
      case .oneOf(let choices) = arguments[0].kind
    else { return [] }
    let names: [String] = choices.compactMap { choice in
      if let token = choice.token { return token.lowercased() }
      guard case .block(let parts) = choice.kind else { return nil }
      return parts.first?.token?.lowercased()
    }
    // REPLICAOF takes `NO ONE` or an address.
    return names.count == choices.count ? names : []
  }

  /// Reads a line of the command table, which must be well-formed.
  init(_ line: String) {
    var reader = Reader(line)
    name = reader.take()
    arguments = reader.readSequence()
    precondition(reader.isAtEnd, "the syntax of \(name) is not well-formed")
  }

  private static func count(_ arguments: [Argument]) -> (least: Int, isExact: Bool) {
    arguments.reduce((0, true)) { sum, argument in
      let count = argument.count
      return (sum.least + count.least, sum.isExact && count.isExact)
    }
  }
}

extension CommandSyntax.Argument {
  fileprivate var count: (least: Int, isExact: Bool) {
    if isOptional { return (0, false) }
    var (least, isExact) = (1, !isRepeated)
    switch kind {
    case .token: return (least, isExact)
    case .value: break
    case .block(let parts):
      let counts = parts.map(\.count)
      least = counts.reduce(0) { $0 + $1.least }
      isExact = isExact && counts.allSatisfy(\.isExact)
    case .oneOf(let choices):
      let counts = choices.map(\.count)
      least = counts.map(\.least).min()!
      isExact = isExact && counts.allSatisfy { $0.isExact && $0.least == least }
    }
    return (least + (token == nil ? 0 : 1), isExact)
  }

  /// The argument's name in COMMAND DOCS. A group is named after its parts.
  var name: String {
    switch kind {
    case .value(let name, _): name
    case .token: token!.lowercased()
    case .oneOf(let parts), .block(let parts): parts.map(\.name).joined(separator: "_")
    }
  }

  /// Its type, in Redis' words.
  var type: String {
    switch kind {
    case .value(_, let type): type
    case .token: "pure-token"
    case .oneOf: "oneof"
    case .block: "block"
    }
  }

  fileprivate static func value(_ word: String) -> Self {
    let parts = word.split(separator: ":").map(String.init)
    let type = parts.count > 1 ? parts[1] : impliedType(parts[0])
    return Self(kind: .value(name: parts[0], type: type))
  }

  private static func impliedType(_ name: String) -> String {
    switch name {
    case "key", "source", "destination", "newkey", "dst", "src": "key"
    case "pattern": "pattern"
    case "height", "latitude", "longitude", "radius", "score", "timeout", "width": "double"
    case "unix-time-seconds", "unix-time-milliseconds": "unix-time"
    case "count", "cursor", "decrement", "destination-db", "end", "increment", "index", "len",
      "limit", "milliseconds", "num-matches", "numkeys", "numreplicas", "offset", "protover",
      "rank", "seconds", "start", "stop", "weight":
      "integer"
    default: "string"
    }
  }
}

/// Reads a syntax line from left to right.
private struct Reader {
  private var words: ArraySlice<String>

  init(_ line: String) {
    var spaced = ""
    for character in line {
      spaced += "[]()|".contains(character) ? " \(character) " : String(character)
    }
    words =
      spaced.split(separator: " ").flatMap { word in
        word.hasSuffix("...") ? [String(word.dropLast(3)), "..."] : [String(word)]
      }.filter { !$0.isEmpty }[...]
  }

  var isAtEnd: Bool { words.isEmpty }

  mutating func take() -> String { words.removeFirst() }

  private mutating func skip(_ word: String) -> Bool {
    guard words.first == word else { return false }
    words.removeFirst()
    return true
  }

  /// Arguments up to the end, a closing bracket or the next alternative.
  mutating func readSequence() -> [CommandSyntax.Argument] {
    var arguments: [CommandSyntax.Argument] = []
    while let word = words.first, !["]", ")", "|"].contains(word) { arguments.append(readOne()) }
    return arguments
  }

  private mutating func readOne() -> CommandSyntax.Argument {
    let word = take()
    var argument: CommandSyntax.Argument
    if word == "[" || word == "(" {
      argument = readAlternatives()
      let isClosed = skip(word == "[" ? "]" : ")")
      precondition(isClosed, "a bracket is open")
      if word == "[" { argument.isOptional = true }
    } else if Self.isToken(word) {
      let isBeforeArgument = words.first.map { $0 == "(" || !Self.isToken($0) } ?? false
      argument = isBeforeArgument ? readOne() : CommandSyntax.Argument(kind: .token)
      argument.token = word
    } else {
      argument = .value(word)
    }
    if skip("...") { argument.isRepeated = true }
    return argument
  }

  /// Whether a word is a literal token.
  private static func isToken(_ word: String) -> Bool { !word.first!.isLowercase }

  private mutating func readAlternatives() -> CommandSyntax.Argument {
    var choices: [CommandSyntax.Argument] = []
    repeat {
      let sequence = readSequence()
      choices.append(
        sequence.count == 1 ? sequence[0] : CommandSyntax.Argument(kind: .block(sequence)))
    } while skip("|")
    return choices.count == 1 ? choices[0] : CommandSyntax.Argument(kind: .oneOf(choices))
  }
}
