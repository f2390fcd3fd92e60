/// The address of a server other than Amazon's.
struct S3Endpoint {
  let scheme: String
  /// With its port, if it has one.
  let host: String
  /// The path before the bucket's name.
  let root: String
  /// Set if the address names no scheme, which means plain HTTP.
  let warning: String?

  init(_ text: String) {
    let address = text.trimmed
    let hasScheme = address.contains("://")
    let parts = (hasScheme ? address : "http://" + address).split(separator: "/").map(String.init)
    scheme = String(parts[0].dropLast())
    host = parts.dropFirst().first ?? ""
    root = parts.dropFirst(2).map { "/" + $0 }.joined()
    warning =
      hasScheme
      ? nil
      : "the S3 endpoint '\(address)' has no scheme, so requests use unencrypted HTTP; "
        + "begin it with https:// or http://"
  }

  /// Whether all pieces of an upload but the last must have one size. Cloudflare R2 demands that,
  /// but says so only when the upload is completed.
  var needsEqualPieces: Bool {
    host.lowercased().prefix { $0 != ":" }.split(separator: ".").suffix(3)
      == ["r2", "cloudflarestorage", "com"]
  }
}
