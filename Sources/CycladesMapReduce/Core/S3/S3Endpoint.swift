/// The address of a server other than Amazon's.
struct S3Endpoint {
  let scheme: String
  /// With its port, if it has one.
  let host: String
  /// The path before the bucket's name.
  let root: String

  /// Reads `[http[s]://]HOST[:PORT][/PATH]`. Without a scheme it means HTTPS.
  init(_ text: String) throws {
    let address = text.trimmed
    let separator = address.firstRange(of: "://")
    scheme = separator.map { address[..<$0.lowerBound].lowercased() } ?? "https"
    let parts = address[(separator?.upperBound ?? address.startIndex)...].split(separator: "/")
    host = String(parts.first ?? "")
    root = parts.dropFirst().map { "/" + $0 }.joined()
    // The error does not quote the address, which may have a password.
    guard ["http", "https"].contains(scheme), !host.isEmpty, !host.hasSuffix(":"),
      !address.contains(where: { "@?#\\".contains($0) || $0.isWhitespace })
    else {
      throw MapReduceError(
        .usage,
        "the S3 endpoint in AWS_ENDPOINT_URL or the AWS profile is malformed; write "
          + "https://HOST[:PORT][/PATH], or http:// for a server without TLS")
    }
  }

  /// Whether all pieces of an upload but the last must have one size. Cloudflare R2 demands that,
  /// but says so only when the upload is completed.
  var needsEqualPieces: Bool {
    host.lowercased().prefix { $0 != ":" }.split(separator: ".").suffix(3)
      == ["r2", "cloudflarestorage", "com"]
  }
}
