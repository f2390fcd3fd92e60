internal import CCycladesReactor
import Glibc

/// A cluster's secret. Processes that share it authenticate each other and encrypt their
/// connections, with TLS 1.3 and the secret as a pre-shared key.
///
/// ```swift
/// let secret = try Secret(file: "cluster.secret")  // openssl rand -hex 32 > cluster.secret
/// ```
///
/// While a secret is being changed, its file has the old and the new one on a line each. A process
/// presents the first, and accepts all.
public struct Secret: Sendable, CustomStringConvertible, CustomReflectable {
  let raw: cyc_secrets

  /// A recorded handshake lets anyone test guesses, so a secret must be too long to guess.
  private static let lengthMin = 32
  private static let fileBytesMax = 4096
  private static let advice = "'openssl rand -hex 32' prints a new secret"

  /// Reads a file of up to four secrets, one a line, of at least 32 characters each. Empty lines,
  /// comments that begin with `#`, and white space or quotes around a secret are ignored.
  ///
  /// - Throws: `.invalidConfiguration`, naming the file and the problem.
  public init(file: String) throws(TransportError) {
    try self.init(bytes: Self.read(file), source: "the secret file \(file)")
  }

  /// Takes what a secret's file would hold.
  package init(text: String) throws(TransportError) {
    try self.init(bytes: Array(text.utf8), source: "the secret")
  }

  /// A new secret of 256 random bits.
  package static func makeText() -> String {
    (0..<64).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()
  }

  private init(bytes: [UInt8], source: String) throws(TransportError) {
    func refusal(_ problem: String) -> TransportError {
      TransportError(.invalidConfiguration, "\(source) \(problem). \(Self.advice)")
    }
    guard bytes.count <= Self.fileBytesMax else {
      throw refusal("is longer than \(Self.fileBytesMax) bytes")
    }
    guard let text = String(validating: bytes, as: UTF8.self), !bytes.contains(0) else {
      throw refusal("is not UTF-8 text")
    }
    var raw = cyc_secrets()
    let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
    for (index, whole) in lines.enumerated() {
      let line = Self.secret(in: whole)
      if line.isEmpty { continue }
      guard line.count >= Self.lengthMin else {
        throw refusal(
          "is too short in line \(index + 1): a secret has \(Self.lengthMin) characters or more")
      }
      guard raw.count < CYC_SECRETS_MAX else {
        throw refusal("has more than \(CYC_SECRETS_MAX) secrets")
      }
      guard unsafe cyc_secrets_add(&raw, Array(line.utf8), line.utf8.count) else {
        throw TransportError(.invalidConfiguration, "OpenSSL cannot derive a key from \(source)")
      }
    }
    guard raw.count > 0 else { throw refusal("is empty") }
    self.raw = raw
  }

  /// A line without its comment, and without the white space and quotes around the rest.
  private static func secret(in whole: Substring) -> Substring {
    var line = whole.drop { $0.isWhitespace || $0 == "\u{FEFF}" }
    let comment = zip(line.indices, " " + line).first { line[$0] == "#" && $1.isWhitespace }
    if let comment { line = line[..<comment.0] }
    while line.last?.isWhitespace == true { line = line.dropLast() }
    let isQuoted = line.count > 1 && line.first == line.last && "\"'".contains(line.first!)
    return isQuoted ? line.dropFirst().dropLast() : line
  }

  /// The file's first bytes: one more than it may have.
  private static func read(_ path: String) throws(TransportError) -> [UInt8] {
    func failure() -> TransportError {
      let number = errno
      // It may be the secret itself, which is to stay out of the log.
      let mayBeSecret =
        number == ENOENT && path.count >= lengthMin && path.first != "/" && !path.contains(".")
      let name = mayBeSecret ? "\(path.prefix(4))… (give a path, not the secret)" : path
      return TransportError(
        .invalidConfiguration, "cannot read the secret file \(name)", errno: number)
    }
    guard let file = unsafe fopen(path, "re") else { throw failure() }
    defer { unsafe fclose(file) }
    var bytes = [UInt8](repeating: 0, count: fileBytesMax + 1)
    let count = unsafe fread(&bytes, 1, fileBytesMax + 1, file)
    guard unsafe ferror(file) == 0 else { throw failure() }
    return Array(bytes[..<Int(count)])
  }

  /// A placeholder, so that a printed configuration does not show the keys.
  public var description: String { "Secret" }

  /// A mirror without children, for the same reason.
  public var customMirror: Mirror { Mirror(self, children: []) }
}
