/// A part that is written as a multipart upload, and left for `S3Output` to complete.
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

  func finish(_ info: PartInfo, syncs: Bool) throws { try send(piece.count) }

  private func send(_ count: Int) throws {
    let query = ["partNumber": "\(receipt.count)", "uploadId": receipt[0]]
    let response = try client.request("PUT", object, query: query, body: Array(piece[..<count]))
    receipt.append(response.headers["etag"] ?? "")
    piece.removeFirst(count)
  }
}
