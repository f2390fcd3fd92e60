import Foundation
import Testing

@testable import CycladesCommand

@Suite("The record of a joined cluster")
struct JoinedClusterTests {
  @Test("it survives the loss of any one sector")
  func lostSector() throws {
    let manager = FileManager.default
    let folder = manager.temporaryDirectory.path + "/cyclades-joined-\(UUID())"
    try manager.createDirectory(atPath: folder, withIntermediateDirectories: false)
    defer { try? manager.removeItem(atPath: folder) }
    let text = #"{"founders":[1],"name":"c","peers":["1=127.0.0.1:5"],"shards":4,"spareShards":2}"#
    let joined = try JSONDecoder().decode(JoinedCluster.self, from: Data(text.utf8))
    try joined.save(in: folder)
    for name in try manager.contentsOfDirectory(atPath: folder) {
      try Data(count: text.utf8.count).write(to: URL(filePath: "\(folder)/\(name)"))
      #expect(try JoinedCluster(savedIn: folder) == joined)
      try joined.save(in: folder)
    }
  }
}
