import Glibc

/// Copies whole files to and from a prefix on S3. It belongs to one thread.
package struct S3Folder {
  private let path: S3Path
  private let client: S3Client

  private static let rangeBytes = 8 << 20

  /// The URL without surrounding blanks and final slash; `nil` if it is not one of S3.
  package static func normalized(_ text: String) -> String? {
    let text = text.trimmed
    guard let url = S3Path(text.prefix(3).lowercased() + text.dropFirst(3))?.description else {
      return nil
    }
    return url.hasSuffix("/") ? String(url.dropLast()) : url
  }

  package init(_ url: String, for role: MapReduceError.Code) throws {
    guard let path = S3Path(url) else { throw MapReduceError(.usage, "'\(url)' is not an S3 URL") }
    self.path = path
    client = try S3Client(for: role)
  }

  /// The sizes of the objects, by their names below the prefix.
  package func sizes() throws -> [String: Int] {
    try client.list(path, prefix: path.folder).reduce(into: [:]) {
      $0[$1.key.utf8.dropFirst(path.folder.utf8.count).text] = $1.byteCount
    }
  }

  /// The objects and folders directly below the prefix.
  package func names() throws -> [String] {
    let (objects, folders) = try client.children(path, prefix: path.folder)
    return (objects.map(\.key) + folders.map { String($0.dropLast()) }).map {
      $0.utf8.dropFirst(path.folder.utf8.count).text
    }
  }

  /// By a listing, because a reply to HEAD does not tell an absent object from a wrong path.
  package func has(_ name: String) throws -> Bool {
    let key = path.appending(name).key
    return try client.list(path, prefix: key).contains { $0.key == key }
  }

  /// Runs `body` as the only writer of an empty prefix, or returns false.
  ///
  /// Not every server has conditional writes. Each writer therefore puts a marker and then lists
  /// the prefix, so that of two at least one sees the other.
  package func whileClaimed(_ body: () throws -> Void) throws -> Bool {
    let name = "_CLAIM-\(UInt64.random(in: 0...UInt64.max))"
    for attempt in 0..<6 {
      usleep(UInt32.random(in: 0...UInt32(attempt) * 400_000))
      try client.request("PUT", path.appending(name))
      defer { _ = try? client.request("DELETE", path.appending(name)) }
      let others = try sizes().keys.filter { $0 != name }
      guard others.allSatisfy({ $0.hasPrefix("_CLAIM-") }) else { break }
      guard others.isEmpty else { continue }
      try body()
      return true
    }
    return false
  }

  /// Writes a new object from the bytes that `next` returns, until it returns none.
  package func upload(_ name: String, _ next: () throws -> [UInt8]) throws {
    let object = path.appending(name)
    let owner = "\(UInt64.random(in: 0...UInt64.max))"
    let upload = try S3Upload(object, owner: owner)
    do {
      var byteCount = 0
      while case let bytes = try next(), !bytes.isEmpty {
        try upload.append(contentsOf: bytes)
        byteCount += bytes.count
      }
      try upload.sendLastPiece()
      try client.complete(upload.receipt, of: object, byteCount: byteCount, owner: owner)
    } catch {
      _ = try? client.request("DELETE", object, query: ["uploadId": upload.receipt[0]])
      throw error
    }
  }

  /// Writes a small object with one request.
  package func put(_ name: String, _ bytes: [UInt8]) throws {
    try client.request("PUT", path.appending(name), body: bytes) { $0.headers["etag"] != nil }
  }

  package func contents(of name: String) throws -> [UInt8] {
    try client.request("GET", path.appending(name)).body
  }

  /// At most 1,000, which may be absent.
  package func remove(_ names: [String]) throws { try client.delete(names.map(path.appending)) }

  package func download(_ name: String, byteCount: Int, _ take: ([UInt8]) throws -> Void) throws {
    for start in stride(from: 0, to: byteCount, by: Self.rangeBytes) {
      let range = "bytes=\(start)-\(min(start + Self.rangeBytes, byteCount) - 1)"
      try take(client.request("GET", path.appending(name), headers: ["range": range]).body)
    }
  }
}
