/// One line of a users file, split into words: `user NAME rule ... # comment`.
///
/// Quotes may enclose a whole word (`">two words"`) or what follows a rule's prefix
/// (`>"two words"`). Any other quote, and a `#` inside a word, is an ordinary character.
struct UserLine {
  let name: String
  private(set) var rules: [Substring] = []

  /// Returns `nil` for an empty line or a comment.
  init?(_ line: Substring) throws(AccessError) {
    var rest = line.drop(while: \.isWhitespace)
    guard !rest.isEmpty, !rest.hasPrefix("#") else { return nil }
    let keyword = rest.prefix { !$0.isWhitespace && $0 != "=" }
    try Self.checkCharacters(of: keyword)
    rest = Self.droppingEqualsSign(rest[keyword.endIndex...])
    guard keyword.lowercased() == "user", !rest.isEmpty, Self.firstWord(of: rest) != "#" else {
      throw AccessError("a line has the form 'user NAME rule ...', and a comment begins with '#'")
    }
    name = String(try Self.takeWord(from: &rest, prefix: ""))
    rest = Self.droppingEqualsSign(rest)
    while !rest.isEmpty, !rest.hasPrefix("#") || Self.isPasswordHash(Self.firstWord(of: rest)) {
      let (written, prefix) = (Self.firstWord(of: rest), Self.rulePrefix(of: rest))
      let rule = try Self.takeWord(from: &rest, prefix: prefix)
      // Redis' ACL files have no quoting, so clients may send these quotes as part of the password.
      if prefix == ">", rule != written, rule.count == written.count - 2,
        TextFile.isQuote(written.last)
      {
        rules.append(written)
      }
      rules.append(rule)
    }
  }

  /// Whether a word that begins with `#` is a hash, whole or mistyped. Taking one for a comment
  /// would drop the rules after it.
  private static func isPasswordHash(_ word: Substring) -> Bool {
    let digits = word.dropFirst().count(where: \.isHexDigit)
    return digits >= 32 || digits >= 6 && digits == word.count - 1 && word.contains { $0.isNumber }
  }

  private static func firstWord(of text: Substring) -> Substring {
    text.prefix { !$0.isWhitespace }
  }

  private static func droppingEqualsSign(_ text: Substring) -> Substring {
    let text = text.drop(while: \.isWhitespace)
    return text.hasPrefix("=") ? text.dropFirst().drop(while: \.isWhitespace) : text
  }

  /// The `>`, `~`, `&` or `%RW~` that a password or pattern follows.
  private static func rulePrefix(of text: Substring) -> Substring {
    if text.hasPrefix("%"), let tilde = text.prefix(4).firstIndex(of: "~") { return text[...tilde] }
    return text.first.map(">~&".contains) == true ? text.prefix(1) : ""
  }

  /// Removes the next word and the blanks after it, and returns the word without its quotes.
  private static func takeWord(
    from text: inout Substring, prefix: Substring
  ) throws(AccessError) -> Substring {
    let body = text.dropFirst(prefix.count)
    if let quote = body.first, TextFile.isQuote(quote) {
      if let end = body.dropFirst().firstIndex(of: quote),
        body[end...].dropFirst().first?.isWhitespace ?? true
      {
        let content = body[..<end].dropFirst()
        if let problem = TextFile.encodingProblem(in: content) {
          throw AccessError("the line has \(problem)")
        }
        text = body[end...].dropFirst().drop(while: \.isWhitespace)
        return Substring(String(prefix) + content)
      }
      // A generated password may begin with any character.
      guard prefix == ">" else {
        throw AccessError("unbalanced quote: end the word with \(quote), or remove the quote")
      }
    }
    let word = firstWord(of: text)
    let content = word.dropFirst(prefix.count)
    if TextFile.isTypographicQuote(content.first),
      prefix != ">" || TextFile.isTypographicQuote(content.dropFirst().last)
    {
      throw AccessError(
        "the line has typographic quotes. Replace them with \" or ', or put \" around them if they "
          + "are meant")
    }
    try checkCharacters(of: word)
    text = text[word.endIndex...].drop(while: \.isWhitespace)
    return word
  }

  private static func checkCharacters(of word: Substring) throws(AccessError) {
    if let problem = TextFile.encodingProblem(in: word) {
      throw AccessError("the line has \(problem)")
    }
    if let character = TextFile.invisibleCharacter(in: word) {
      throw AccessError(
        "the line has the invisible character \(character). Remove it, or quote the word if it is meant"
      )
    }
  }
}
