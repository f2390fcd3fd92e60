internal import CCycladesOpenSSL

/// The SHA-256 hash of a password, which is all that a node keeps of it.
struct PasswordHash: Equatable {
  /// 64 hexadecimal digits in lower case, as ACL rules have them.
  let digits: String

  init(of password: [UInt8]) {
    var hash = [UInt8](repeating: 0, count: 32)
    let isDone = unsafe EVP_Digest(password, password.count, &hash, nil, EVP_sha256(), nil) == 1
    precondition(isDone, "OpenSSL has no SHA-256")
    digits = hash.map { String(Int($0) + 256, radix: 16).dropFirst() }.joined()
  }

  /// `nil` unless these are the digits of a hash.
  init?(digits: some Collection<UInt8>) {
    guard digits.count == 64, digits.allSatisfy("0123456789abcdef".utf8.contains) else {
      return nil
    }
    self.digits = String(decoding: digits, as: UTF8.self)
  }

  /// Compares in constant time.
  func matches(_ other: PasswordHash) -> Bool {
    zip(digits.utf8, other.digits.utf8).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
  }
}
