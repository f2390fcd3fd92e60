import CycladesTools
import CycladesServer
import FoundationEssentials

/// Reads the part of a line of a configuration file that follows the setting's name.
///
/// Names and paths can hold nearly any character, so syntax from other formats would silently
/// become part of the value. It is refused instead, and quotes make it literal.
enum SettingValue {
  /// Returns the value without `=`, quotes and comment; a path also with `~` expanded.
  ///
  /// - Throws: `CommandFailure` with the cause, but without file and line.
  static func parse(_ text: Substring, name: String, isPath: Bool) throws(CommandFailure) -> String
  {
    var rest = text.drop(while: \.isWhitespace)
    if rest.hasPrefix("=") { rest = rest.dropFirst().drop(while: \.isWhitespace) }
    let quote = TextFile.isQuote(rest.first) ? rest.first : nil
    let value = quote == nil ? withoutComment(rest) : try unquoted(rest, name: name)
    guard !value.isEmpty || quote != nil && !isPath else {
      throw CommandFailure("'\(name)' needs a value")
    }
    if let problem = TextFile.encodingProblem(in: value) {
      throw CommandFailure("the value of '\(name)' has \(problem)")
    }
    // The cluster's name may be a random secret.
    if quote != "'", name != "cluster", hasVariable(value) {
      throw CommandFailure(
        "the value of '\(name)' contains a variable, but variables are not expanded. Write "
          + "out its value, or use single quotes for a literal $")
    }
    let result = isPath ? try expandingHome(value) : String(value)
    guard quote == nil else { return result }
    var problem = foreignSyntax(in: value, isPath: isPath)
    // A path that exists settles what an ambiguous value means.
    if problem == nil, !isPath || !FileManager.default.fileExists(atPath: result) {
      problem = ambiguity(in: value, isPath: isPath)
    }
    if let problem {
      throw CommandFailure(
        "the value of '\(name)' \(problem). To use it literally, put it in quotes")
    }
    return result
  }

  /// Cuts at a `#` that begins a word, and trims trailing blanks.
  static func withoutComment(_ text: Substring) -> Substring {
    let comment = text.indices.first { index in
      text[index] == "#"
        && (index == text.startIndex || text[text.index(before: index)].isWhitespace)
    }
    var value = text[..<(comment ?? text.endIndex)]
    while value.last?.isWhitespace == true { value.removeLast() }
    return value
  }

  /// The text up to the first matching quote that only a comment follows.
  private static func unquoted(_ text: Substring, name: String) throws(CommandFailure) -> Substring
  {
    let (quote, body) = (text[text.startIndex], text.dropFirst())
    let end = body.indices.first { index in
      guard body[index] == quote else { return false }
      let next = body[index...].dropFirst().first { !$0.isWhitespace }
      return next == nil || next == "#"
    }
    guard let end else {
      throw CommandFailure(
        body.contains(quote)
          ? "the value of '\(name)' has text after its closing quote. Quote the whole value, and "
            + "begin a comment with '#'"
          : "the value of '\(name)' has an unbalanced quote. End it with \(quote)")
    }
    let value = body[..<end]
    let parts = value.split(separator: quote, omittingEmptySubsequences: false)
    let isList = parts.dropFirst().dropLast().contains { part in
      part.allSatisfy { $0.isWhitespace || $0 == "," }
    }
    guard parts.count % 2 == 1, !isList, value.first != quote else {
      throw CommandFailure(
        "the value of '\(name)' has more than one pair of quotes. Write one value in one pair, and "
          + "use the other kind of quote inside")
    }
    return value
  }

  /// Whether the value, or a component of it, begins with `$NAME`, `${` or `$(`.
  private static func hasVariable(_ value: Substring) -> Bool {
    value.contains("${")
      || value.split(separator: "/").contains { part in
        guard part.hasPrefix("$"), let next = part.dropFirst().first else { return false }
        return next.isLetter || next == "_" || next == "("
      }
  }

  /// Describes syntax of other file formats in an unquoted value.
  private static func foreignSyntax(in value: Substring, isPath: Bool) -> String? {
    if TextFile.isTypographicQuote(value.first) || TextFile.isTypographicQuote(value.last) {
      return "has a typographic quote; only \" and ' are quotes"
    }
    for quote: Character in ["\"", "'"]
    where value.last == quote && value.count(where: { $0 == quote }) % 2 == 1 {
      return "has an unbalanced quote"
    }
    let words = value.split(whereSeparator: \.isWhitespace)
    // A host may begin with a colon.
    if value.hasPrefix("=") || words[0].allSatisfy("=:->".contains) && words.count > 1
      || isPath && (value.hasPrefix(":") || value.hasPrefix(">"))
    {
      return "begins with '\(value.prefix(while: "=:->".contains))'; write 'name value' or "
        + "'name = value'"
    }
    if words.contains(where: { $0.hasSuffix(";") }) && words.count > 1
      || words.dropFirst().contains(where: { $0.hasPrefix(";") || $0.hasPrefix("//") })
    {
      return "has ';' or '//', but only '#' begins a comment"
    }
    if let last = value.last, ";,\\".contains(last) {
      return "ends with '\(last)', but a setting needs no terminator and cannot span lines"
    }
    return nil
  }

  /// Describes what could be either part of an unquoted value or a mistake.
  private static func ambiguity(in value: Substring, isPath: Bool) -> String? {
    if let character = TextFile.invisibleCharacter(in: value) {
      return "has the invisible character \(character)"
    }
    guard isPath else { return nil }
    let words = value.split(whereSeparator: \.isWhitespace)
    if words.dropLast().contains(where: { $0.contains("#") }) {
      return "has a '#' that is not a comment, because no space precedes it"
    }
    if value.contains("\\") { return "has a backslash, but escapes are not supported" }
    if value.contains("\"") || value.contains("/'") { return "has quotes around only a part of it" }
    if words.dropFirst().contains(where: { $0.contains("=") }) {
      return "has '=' after a space, but a line can hold only one setting"
    }
    return nil
  }

  /// Replaces a leading `~` or `~user`.
  private static func expandingHome(_ path: Substring) throws(CommandFailure) -> String {
    guard path.hasPrefix("~") else { return String(path) }
    let user = path.dropFirst().prefix { $0 != "/" }
    guard let home = homeDirectory(of: user.isEmpty ? nil : String(user)) else {
      throw CommandFailure(
        "cannot expand '~\(user)': "
          + (user.isEmpty ? "this user has no home directory" : "there is no user '\(user)'")
          + ". Write the full path, or './\(path)' for a name that begins with '~'")
    }
    let rest = path[user.endIndex...]
    return home.hasSuffix("/") ? home + rest.dropFirst() : home + rest
  }
}
