import ArgumentParser
import FoundationEssentials

/// `redis[s]://[USER@]HOST[:PORT][/DATABASE]`. It has no password, which the process list would show.
struct RedisURL: Equatable {
  var usesTLS: Bool
  var user: String?
  var host: String
  var port = 6379
  var database: Int?

  private static let schemes = ["redis": false, "rediss": true, "valkey": false, "valkeys": true]

  /// Returns `nil` for a path. Errors never quote the text: in a malformed URL, any part may be the
  /// password.
  init?(_ text: String) throws {
    let text = String(
      text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    guard let separator = text.firstRange(of: "://") else { return nil }
    guard let usesTLS = Self.schemes[text[..<separator.lowerBound].lowercased()] else {
      if FileManager.default.fileExists(atPath: text) { return nil }
      throw Self.malformed("an unknown scheme")
    }
    self.usesTLS = usesTLS
    var rest = text[separator.upperBound...]
    if let at = rest.lastIndex(of: "@") {
      let login = rest[..<at]
      guard !login.contains("?") else { throw Self.malformed("a query") }
      let name = login.prefix { $0 != ":" }
      guard login.count <= name.count + 1 else { throw Self.hasPassword }
      if !name.isEmpty { user = Self.percentDecoded(name) ?? String(name) }
      rest = rest[at...].dropFirst()
    }
    guard !rest.contains("?") else { throw Self.malformed("a query") }
    if let slash = rest.firstIndex(of: "/") {
      let path = rest[slash...].dropFirst()
      database = UInt16(path).map { Int($0) }
      guard path.isEmpty || database != nil else { throw Self.malformed("no valid database") }
      rest = rest[..<slash]
    }
    if !rest.hasSuffix("]"), let colon = rest.lastIndex(of: ":") {
      guard let port = UInt16(rest[colon...].dropFirst()) else {
        throw Self.malformed("no valid port")
      }
      (self.port, rest) = (Int(port), rest[..<colon])
    }
    host = String(rest.filter { $0 != "[" && $0 != "]" })
    guard !host.isEmpty else { throw Self.malformed("no host") }
  }

  /// The arguments of AUTH.
  func credentials(_ password: String?) throws -> [String]? {
    guard let user else { return password.map { [$0] } }
    // redis-cli takes what stands alone before the @ for a password.
    guard let password else { throw Self.hasPassword }
    return [user, password]
  }

  private static var hasPassword: ValidationError {
    ValidationError(
      "--from: the URL can have a user but no password, which the process list would show. Set "
        + "REDISCLI_AUTH to the password, and write redis://[USER@]HOST[:PORT]")
  }

  /// `nil` if an escape is malformed or the result is not UTF-8.
  private static func percentDecoded(_ text: Substring) -> String? {
    let pieces = text.utf8.split(separator: UInt8(ascii: "%"), omittingEmptySubsequences: false)
    var bytes = Array(pieces[0])
    for piece in pieces.dropFirst() {
      let digits = piece.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
      guard digits.count == 2 else { return nil }
      bytes.append(UInt8(digits[0] * 16 + digits[1]))
      bytes += piece.dropFirst(2)
    }
    return String(validating: bytes, as: UTF8.self)
  }

  private static func malformed(_ flaw: String) -> ValidationError {
    ValidationError(
      "--from: the URL has \(flaw). Write redis://[USER@]HOST[:PORT][/DATABASE], or rediss:// for TLS"
    )
  }
}
