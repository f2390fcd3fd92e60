import Testing

@testable import CycladesMapReduce

/// Tests/System/Jobs/test_object_stores.py has what needs a server.
@Suite struct S3UploadTests {
  private func pieces(at address: String?) -> [Int] {
    let endpoint = address.flatMap { try? S3Endpoint($0) }
    return stride(from: 1, to: S3Upload.piecesMax, by: 100).map {
      S3Upload.byteCount(ofPiece: $0, at: endpoint)
    }
  }

  @Test(arguments: [
    "https://a.r2.cloudflarestorage.com", "https://a.eu.R2.cloudflarestorage.com:443/",
  ])
  func piecesAreEqualOnR2(address: String) {
    let sizes = pieces(at: address)
    #expect(Set(sizes).count == 1)
    #expect(100 * sizes.reduce(0, +) >= 234 << 30)
  }

  @Test(arguments: [nil, "http://localhost:9000/a.r2.cloudflarestorage.com"])
  func piecesGrowElsewhere(address: String?) {
    let sizes = pieces(at: address)
    #expect(sizes[0] == 8 << 20)
    #expect(100 * sizes.reduce(0, +) >= 484 << 30)
  }
}
