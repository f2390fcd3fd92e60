/// A multipart upload, which is invisible until `S3Client.complete` gets its receipt.
final class S3Upload: PartFile {
  /// The upload's ID, then the ETag of each piece.
  private(set) var receipt: [String]
  private let object: S3Path
  private let client: S3Client
  private var piece: [UInt8] = []
  private var pieceBytes: Int

  static let piecesMax = 10_000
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
    pieceBytes = Self.byteCount(ofPiece: 1, at: client.endpoint)
  }

  /// The size of a piece, counted from 1. Their number is limited, so later ones are larger where
  /// the server allows that.
  static func byteCount(ofPiece number: Int, at endpoint: S3Endpoint?) -> Int {
    endpoint?.needsEqualPieces == true ? 24 << 20 : (8 << 20) << (number / 2000)
  }

  func append(_ bytes: UnsafeRawBufferPointer) throws {
    unsafe piece.append(contentsOf: bytes)
    while piece.count > pieceBytes { try send(pieceBytes) }
  }

  func append(contentsOf bytes: [UInt8]) throws {
    try unsafe bytes.withUnsafeBytes { try unsafe append($0) }
  }

  func finish(_ info: PartInfo, syncs: Bool) throws { try sendLastPiece() }

  func sendLastPiece() throws { try send(piece.count) }

  private func send(_ count: Int) throws {
    guard receipt.count <= Self.piecesMax else {
      throw MapReduceError(
        .output,
        "cannot write '\(object)': it exceeds the \(Self.piecesMax) pieces of an upload; "
          + "use more partitions or shards")
    }
    let query = ["partNumber": "\(receipt.count)", "uploadId": receipt[0]]
    let response = try client.request("PUT", object, query: query, body: Array(piece[..<count]))
    receipt.append(response.headers["etag"] ?? "")
    piece.removeFirst(count)
    pieceBytes = Self.byteCount(ofPiece: receipt.count, at: client.endpoint)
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
