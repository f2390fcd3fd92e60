import Glibc

/// Blocking S3 requests, with retries. It belongs to one thread.
final class S3Client {
  private let connection: S3Connection
  private var settings: S3Settings
  /// The code of its errors.
  private let role: MapReduceError.Code

  struct Object {
    let key: String
    let byteCount: Int
    let tag: String
  }

  init(for role: MapReduceError.Code = .input) throws {
    self.role = role
    connection = try S3Connection()
    settings = try S3Settings()
  }

  var endpoint: S3Endpoint? { settings.endpoint }

  /// Sends a request until it succeeds, has one of the `accepted` statuses, or cannot succeed.
  ///
  /// Google Cloud Storage and R2 decompress an object that has `Content-Encoding: gzip`, unless the
  /// request `acceptsGzip`. Size, ETag and ranges are then not those of the stored bytes.
  ///
  /// - Parameter isValid: Whether a reply with a status of success is one of S3, and whole.
  @discardableResult func request(
    _ method: String, _ path: S3Path, query: [String: String] = [:],
    headers: [String: String] = [:],
    body: [UInt8] = [], acceptsGzip: Bool = false, accepting accepted: [Int] = [],
    isValid: (S3Response) -> Bool = { _ in true }
  ) throws -> S3Response {
    var attempt = 0
    while true {
      attempt += 1
      let (scheme, host, root) = try address(of: path)
      let items = query.sorted { $0.key < $1.key }.map { "\($0.key)=\(Self.encode($0.value))" }
      let request = S3Request(
        method: method, scheme: scheme, host: host,
        path: root + "/" + Self.encode(path.key, keeping: "/"),
        query: items.joined(separator: "&"), headers: headers, body: body, acceptsGzip: acceptsGzip)
      let response = connection.send(request, settings)
      response.isRetry = attempt > 1
      // Google Cloud Storage gives this error the status 400.
      if response.status == 400, accepted.contains(501), response.xml["Code"] == "NotImplemented" {
        response.status = 501
      }
      let status = response.status
      // Completing an upload can fail after its status has been sent.
      let failedLate =
        method == "POST" && status == 200 && response.xml["Code"] != nil
        || (200..<300).contains(status) && !isValid(response)
      if (200..<300).contains(status) && !failedLate || accepted.contains(status) {
        return response
      }
      var mayRetry =
        failedLate || [0, 408, 429, 500, 502, 503, 504].contains(status)
        || ["RequestTimeout", "BadDigest"].contains(response.xml["Code"])
      if let region = response.headers["x-amz-bucket-region"] ?? response.xml["Region"],
        region != settings.region, Self.isName(region)
      {
        (settings.region, mayRetry) = (region, true)
      }
      try JobCancellation.current?.check()
      guard mayRetry, attempt < settings.attempts else { throw failure(response, path) }
      // Exponential backoff with jitter.
      let pause = UInt32.random(in: 12_500...25_000)
      for _ in 0..<1 << min(attempt, 9) {
        usleep(pause)
        try JobCancellation.current?.check()
      }
    }
  }

  private func failure(_ response: S3Response, _ path: S3Path) -> MapReduceError {
    let detail = ["Code", "Message"].compactMap { response.xml[$0] }.joined(separator: ": ")
    let reason =
      switch response.status {
      case 0 where settings.endpoint?.scheme == "https":
        "\(response.failure); check the network and AWS_ENDPOINT_URL, which means https:// unless "
          + "it begins with http://"
      case 0: "\(response.failure); check the network and AWS_ENDPOINT_URL"
      case 404 where detail.hasPrefix("NoSuchBucket"): "the bucket does not exist"
      case 200..<300 where detail.isEmpty:
        "the reply is cut off, or not one of S3; check AWS_ENDPOINT_URL and any proxy"
      case 401, 403: "\(detail.isEmpty ? "access denied" : detail); check the S3 credentials"
      default: "HTTP \(response.status) \(detail)"
      }
    return MapReduceError(role, "cannot \(role == .input ? "read" : "write") '\(path)': \(reason)")
  }

  /// Whether a text may be part of a host name.
  private static func isName(_ text: String) -> Bool { !text.isEmpty && encode(text) == text }

  private func address(of path: S3Path) throws -> (scheme: String, host: String, root: String) {
    guard Self.isName(path.bucket) else {
      throw MapReduceError(.usage, "'\(path)' has no valid bucket name; use s3://BUCKET/KEY")
    }
    if let endpoint = settings.endpoint {
      return (endpoint.scheme, endpoint.host, endpoint.root + "/" + path.bucket)
    }
    let host = "s3.\(settings.region).\(settings.domain)"
    // A bucket with a dot does not match the wildcard certificate.
    return path.bucket.contains(".")
      ? ("https", host, "/" + path.bucket) : ("https", "\(path.bucket).\(host)", "")
  }

  private static func encode(_ text: String, keeping kept: String = "") -> String {
    text.utf8.map { byte -> String in
      let isLetter = (0x61...0x7A).contains(byte | 0x20)
      if isLetter || byte.isDigit || "-_.~\(kept)".utf8.contains(byte) { return [byte].text }
      return (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
    }.joined()
  }

  /// The object's size and ETag, or nil if it does not exist. Without the right to list its
  /// key, that is status 403.
  func status(_ path: S3Path) throws -> Object? {
    // Not accepting gzip at first keeps a proxy from describing its own compression.
    var response = try request("HEAD", path, accepting: [403, 404])
    if response.status == 200, response.mayBeTranscoded {
      response = try request("HEAD", path, acceptsGzip: true, accepting: [403, 404])
    }
    let length =
      response.headers["x-goog-stored-content-length"] ?? response.headers["content-length"]
    guard response.status == 200, let size = Int(length ?? "") else { return nil }
    return Object(key: path.key, byteCount: size, tag: response.headers["etag"] ?? "")
  }

  /// The content of a small object; empty if it does not exist.
  func contents(_ path: S3Path) throws -> [UInt8] {
    let response = try request("GET", path, accepting: [404])
    return response.status == 404 ? [] : response.body
  }

  /// The objects whose keys have a prefix, in byte order, without the markers of folders.
  func list(_ bucket: S3Path, prefix: String) throws -> [Object] {
    try children(bucket, prefix: prefix, areDirect: false).objects
  }

  /// The objects that have a prefix, and the folders in place of those that lie deeper.
  func children(_ bucket: S3Path, prefix: String, areDirect: Bool = true) throws -> (
    objects: [Object], folders: [String]
  ) {
    var query = ["list-type": "2", "prefix": prefix]
    if areDirect { query["delimiter"] = "/" }
    let all = try pages(
      "ListBucketResult", bucket, query, next: ["continuation-token": "NextContinuationToken"])
    let objects = all.flatMap { $0.elements("Contents") }.map {
      Object(key: $0["Key"] ?? "", byteCount: Int($0["Size"] ?? "") ?? 0, tag: $0["ETag"] ?? "")
    }.filter { !$0.key.hasSuffix("/") }.sorted {
      $0.key.utf8.lexicographicallyPrecedes($1.key.utf8)
    }
    return (objects, all.flatMap { $0.elements("CommonPrefixes") }.compactMap { $0["Prefix"] })
  }

  /// The first keys that have a prefix; none if the credentials may not list it.
  func firstKeys(_ bucket: S3Path, prefix: String) throws -> [String] {
    let query = ["list-type": "2", "prefix": prefix, "max-keys": "100"]
    let page = try request("GET", bucket.with(key: ""), query: query, accepting: [401, 403, 404]) {
      $0.xml.isWhole("ListBucketResult")
    }.xml
    return page.elements("Contents").compactMap { $0["Key"] }
  }

  /// The unfinished multipart uploads whose keys have a prefix.
  func uploads(_ bucket: S3Path, prefix: String) throws -> [(key: String, id: String)] {
    try pages(
      "ListMultipartUploadsResult", bucket, ["uploads": "", "prefix": prefix],
      next: ["key-marker": "NextKeyMarker", "upload-id-marker": "NextUploadIdMarker"]
    ).flatMap { $0.elements("Upload") }.map { ($0["Key"] ?? "", $0["UploadId"] ?? "") }
  }

  /// Deletes up to 1,000 objects of one bucket. Google Cloud Storage has no bulk deletion, and answers 404
  /// for an absent object.
  func delete(_ objects: [S3Path]) throws {
    if objects.count > 1 {
      let list = objects.map { "<Object><Key>\(S3Document.escaping($0.key))</Key></Object>" }
      let reply = try request(
        "POST", objects[0].with(key: ""), query: ["delete": ""],
        body: Array("<Delete><Quiet>true</Quiet>\(list.joined())</Delete>".utf8),
        accepting: [200, 400, 403, 404, 405, 501])
      if reply.status == 200, reply.xml["Code"] == nil, reply.body.text.contains("<DeleteResult") {
        return
      }
    }
    for object in objects { try request("DELETE", object, accepting: [404]) }
  }

  /// `next` maps the parameters that ask for the next page to the elements that have their values.
  private func pages(
    _ root: String, _ bucket: S3Path, _ first: [String: String], next: [String: String]
  ) throws -> [S3Document] {
    var (query, pages) = (first, [S3Document]())
    while true {
      let page = try request("GET", bucket.with(key: ""), query: query) {
        $0.xml.isWhole(root) && ["true", "false"].contains($0.xml["IsTruncated"])
      }.xml
      pages.append(page)
      guard page["IsTruncated"] == "true" else { return pages }
      let before = query
      for (parameter, element) in next { query[parameter] = page[element] ?? query[parameter] }
      guard query != before else {
        throw MapReduceError(role, "cannot list '\(bucket)': the server gives no next page")
      }
    }
  }
}
