/// A multipart upload, which is invisible until `S3Client.complete` gets its receipt.
final class S3Upload: PartFile {
  /// The upload's ID, then the ETag of each piece.
  private(set) var receipt: [String]
  private let object: S3Path
  private let client: S3Client
  private var piece: [UInt8] = []

  init(_ object: S3Path) throws {
    self.object = object
    client = try S3Client(for: .output)
    guard let id = try client.request("POST", object, query: ["uploads": ""]).xml["UploadId"] else {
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
  func complete(_ receipt: [String], of object: S3Path, byteCount: Int) throws {
    let pieces = receipt.enumerated().dropFirst().map {
      "<Part><PartNumber>\($0.offset)</PartNumber><ETag>\($0.element)</ETag></Part>"
    }
    let body = "<CompleteMultipartUpload>\(pieces.joined())</CompleteMultipartUpload>"
    do {
      try request("POST", object, query: ["uploadId": receipt.first ?? ""], body: Array(body.utf8))
    } catch {
      // If only the reply was lost, the retry finds no such upload.
      guard try status(object)?.byteCount == byteCount else { throw error }
    }
  }
}
