/// Keeps the passwords of URLs out of messages.
package enum Redaction {
  /// The message without the credentials in `arguments`, which errors of the argument parser quote
  /// as typed.
  package static func hidingPasswords(
    in message: String, arguments: [String] = CommandLine.arguments
  ) -> String {
    // The longest first: one secret may contain another.
    arguments.flatMap(secrets).sorted { $0.text.count > $1.text.count }
      .reduce(message) { $0.replacing($1.text, with: $1.replacement) }
  }

  /// Mistyped URLs count too: `redis:/user:password@host`, `user:password@host`,
  /// `redis://host?password=…`.
  private static func secrets(in argument: String) -> [(text: String, replacement: String)] {
    var argument = argument[...]
    if argument.hasPrefix("-"), let equals = argument.firstIndex(of: "=") {
      argument = argument[equals...].dropFirst()
    }
    var secrets: [(text: String, replacement: String)] = []
    let scheme = argument.firstRange(of: "://")
    let rest = argument[(scheme?.upperBound ?? argument.startIndex)...]
    if let at = rest.lastIndex(of: "@"), at > rest.startIndex,
      scheme != nil || rest[..<at].contains(":")
    {
      secrets.append((String(rest[...at]), "***@"))
    }
    if scheme != nil, let query = rest.firstIndex(of: "?"), rest[query...].contains("=") {
      secrets.append((String(rest[query...]), "?***"))
    }
    return secrets
  }
}
