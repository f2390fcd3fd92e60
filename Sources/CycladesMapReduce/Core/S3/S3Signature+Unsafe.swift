#if S3
  internal import CCycladesOpenSSL
  internal import FoundationEssentials

  /// AWS Signature Version 4. That of libcurl has other faults in each of its versions.
  extension S3Request {
    /// All header lines. The body's checksum is among the signed ones.
    func signedHeaders(_ settings: S3Settings) -> [String] {
      let time = Date().formatted(.iso8601).filter { !"-:".contains($0) }
      let payload = "UNSIGNED-PAYLOAD"
      var all = headers
      (all["host"], all["x-amz-date"], all["x-amz-content-sha256"]) = (host, time, payload)
      all["x-amz-security-token"] = settings.sessionToken?.trimmed
      if hasBody { all["content-type"] = "application/octet-stream" }
      if method == "PUT" || query == "delete=" {
        all["content-md5"] = Data(digest(body, by: "MD5")).base64EncodedString()
      }
      let sorted = all.sorted { $0.key < $1.key }
      let names = sorted.map(\.key).joined(separator: ";")
      let request = [method, path, query] + sorted.map { "\($0):\($1)" } + ["", names, payload]
      let parts = [String(time.prefix(8)), settings.region, "s3", "aws4_request"]
      let scope = parts.joined(separator: "/")
      let hash = hex(digest(Array(request.joined(separator: "\n").utf8), by: "SHA256"))
      let key = parts.reduce(Array("AWS4\(settings.secretKey)".utf8), authenticate)
      let signature = hex(authenticate(key, "AWS4-HMAC-SHA256\n\(time)\n\(scope)\n\(hash)"))
      return sorted.map { "\($0): \($1)" } + [
        "Authorization: AWS4-HMAC-SHA256 Credential=\(settings.accessKey.trimmed)/\(scope), "
          + "SignedHeaders=\(names), Signature=\(signature)"
      ]
    }
  }

  private func digest(_ bytes: [UInt8], by name: String) -> [UInt8] {
    var (result, count) = ([UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE)), 0)
    // MD5 is a checksum here, so it may come from outside a FIPS provider.
    _ = unsafe EVP_Q_digest(nil, name, "-fips", bytes, bytes.count, &result, &count)
    return Array(result[..<count])
  }

  private func authenticate(_ key: [UInt8], _ text: String) -> [UInt8] {
    var result = [UInt8](repeating: 0, count: 32)
    _ = unsafe HMAC(EVP_sha256(), key, Int32(key.count), text, text.utf8.count, &result, nil)
    return result
  }

  private func hex(_ bytes: [UInt8]) -> String {
    bytes.map { String(0x100 + Int($0), radix: 16).dropFirst() }.joined()
  }
#endif
