/// A multipart upload, which is invisible until `S3Client.complete` gets its receipt.
final class S3Upload: PartFile {
  /// The upload's ID, then the ETag of each piece.
  private(set) var receipt: [String]
  private let object: S3Path
  private let client: S3Client
  private var piece: [UInt8] = []

  fileprivate static let ownerHeader = "x-amz-meta-cyclades-owner"

  init(_ object: S3Path, owner: String? = nil) throws {
    self.object = object
    client = try S3Client(for: .output)
    let headers = owner.map { [Self.ownerHeader: $0] } ?? [:]
    guard
      let id = try client.request("POST", object, query: ["uploads": ""], headers: headers).xml[
        "UploadId"]
    else {
      throw MapReduceError(.output, "cannot write '\(object)': the server starts no upload")
    }
    receipt = [id]
  }

  /// An upload has at most 10,000 pieces, so later ones are larger.
  private var pieceBytes: Int { (8 << 20) << (receipt.count / 2000) }

  func append(_ bytes: UnsafeRawBufferPointer) throws {
    unsafe piece.append(contentsOf: bytes)
    // Some servers demand pieces of equal size.
    while piece.count > pieceBytes { try send(pieceBytes) }
  }

  func append(contentsOf bytes: [UInt8]) throws {
    try unsafe bytes.withUnsafeBytes { try unsafe append($0) }
  }

  func finish(_ info: PartInfo, syncs: Bool) throws { try sendLastPiece() }

  func sendLastPiece() throws { try send(piece.count) }

  private func send(_ count: Int) throws {
    let query = ["partNumber": "\(receipt.count)", "uploadId": receipt[0]]
    let response = try client.request("PUT", object, query: query, body: Array(piece[..<count]))
    receipt.append(response.headers["etag"] ?? "")
    piece.removeFirst(count)
  }
}

extension S3Client {
  /// An upload that has an `owner` replaces no object.
  func complete(_ receipt: [String], of object: S3Path, byteCount: Int, owner: String? = nil) throws
  {
    let pieces = receipt.enumerated().dropFirst().map {
      "<Part><PartNumber>\($0.offset)</PartNumber><ETag>\($0.element)</ETag></Part>"
    }
    let body = "<CompleteMultipartUpload>\(pieces.joined())</CompleteMultipartUpload>"
    func send(isConditional: Bool) throws -> S3Response {
      try request(
        "POST", object, query: ["uploadId": receipt.first ?? ""],
        headers: isConditional ? ["if-none-match": "*"] : [:],
        body: Array(body.utf8), accepting: isConditional ? [409, 412, 501] : [])
    }
    // If only the reply was lost, the retry finds no such upload, or the object.
    func isDone() throws -> Bool {
      let found = try request("HEAD", object, accepting: [403, 404])
      return found.status == 200 && found.headers["content-length"] == "\(byteCount)"
        && found.headers[S3Upload.ownerHeader] ?? owner == owner
    }
    var response: S3Response
    do {
      response = try send(isConditional: owner != nil)
      // Some servers have no conditional writes.
      if response.status == 501, try status(object) == nil {
        response = try send(isConditional: false)
      }
    } catch {
      guard try isDone() else { throw error }
      return
    }
    guard try response.status < 300 || response.isRetry && isDone() else {
      throw MapReduceError(
        .output, "another process has written '\(object)' meanwhile; choose a new prefix")
    }
  }
}
