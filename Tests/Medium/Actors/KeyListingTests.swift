import Testing

@testable import CycladesActors
@testable import CycladesActorsTests

@Suite struct KeyListingTests {
  private func insert(_ numbers: Range<Int>, into table: inout StateTable) {
    for number in numbers {
      let key = Array("\(number)".utf8)
      table.update(key.rawSpan) { _, _ in }
    }
  }

  @Test func pagesAreBoundedAndExactWhileTheTableGrows() {
    var table = StateTable()
    insert(0..<6000, into: &table)
    var listed: [Int] = []
    var cursor: KeyCursor?
    repeat {
      let page = table.keys(from: cursor)
      #expect(page.keys.count < 2100)
      listed += page.keys.map { Int($0)! }
      cursor = page.next
      insert(table.count..<table.count + 1500, into: &table)
    } while cursor != nil
    #expect(Set(listed).count == listed.count)
    #expect(Set(listed).isSuperset(of: 0..<6000))
  }

  @Test func aListingOutlastsEachLeader() async throws {
    let nodes = try LoopbackNodes()
    nodes.options.shards = 1
    var clusters = try await nodes.startTills()
    let client = try await nodes.connect()
    let keys = (0..<500).map { "\($0)" + String(repeating: "k", count: 1000) }
    // Under ThreadSanitizer, all calls at once would not finish within their timeout.
    for start in stride(from: 0, to: keys.count, by: 25) {
      try await withThrowingDiscardingTaskGroup { group in
        for key in keys[start...].prefix(25) {
          group.addTask { try await client.till(key).sell("tea") }
        }
      }
    }
    var listed: [String] = []
    for try await key in client.keys(of: Till.self) {
      listed.append(key)
      guard let index = [1, 150, 300].firstIndex(of: listed.count) else { continue }
      await clusters[index].stop()
      clusters[index] = try await nodes.start(UInt32(index + 1), [Till.self])
    }
    #expect(listed.count == keys.count && Set(listed) == Set(keys))
    for cluster in [client] + clusters { await cluster.stop() }
  }
}
