import CycladesStateMachine
import Testing

@testable import CycladesStore

extension Table {
  /// Advances until nothing that is due waits to be removed.
  mutating func settle(at time: UInt64) {
    var before: UInt64
    repeat {
      before = count
      advance(to: time)
    } while count < before
  }
}

@Suite("The table")
struct TableTests {
  struct Model {
    struct Item: Equatable {
      var value: [UInt8]
      var deadline: UInt64?
    }
    var items: [[UInt8]: Item] = [:]
    var next: UInt64? { items.values.compactMap(\.deadline).min() }
  }

  func item(_ table: borrowing Table, _ key: [UInt8]) -> Model.Item? {
    let key = key.rawSpan
    guard let entry = table.find(key) else { return nil }
    return Model.Item(value: copy(entry.value), deadline: entry.deadline)
  }

  /// A table that holds just what the model does, built in another order.
  func rebuilt(_ model: Model) -> UInt64 {
    var table = Table(seed: 3)
    for key in model.items.keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
      let item = model.items[key]!
      table.put(key.rawSpan, item.value.rawSpan, deadline: item.deadline)
    }
    return table.digest
  }

  @Test("the digest depends on every key, value and deadline, and on nothing else")
  func digest() {
    func digest(_ build: (inout Table) -> Void) -> UInt64 {
      var table = Table(seed: 3)
      build(&table)
      return table.digest
    }
    let (a, b, one, two) = ([UInt8(1)], [UInt8(2)], [UInt8(11)], [UInt8(12)])
    let base = digest {
      $0.put(a.rawSpan, one.rawSpan, deadline: nil)
      $0.put(b.rawSpan, two.rawSpan, deadline: 5)
    }
    let others: [UInt64] = [
      digest { $0.put(a.rawSpan, one.rawSpan, deadline: nil) },
      digest {
        $0.put(a.rawSpan, two.rawSpan, deadline: nil)
        $0.put(b.rawSpan, one.rawSpan, deadline: 5)
      },
      digest {
        $0.put(a.rawSpan, one.rawSpan, deadline: nil)
        $0.put(b.rawSpan, two.rawSpan, deadline: 6)
      },
      digest {
        $0.put(a.rawSpan, one.rawSpan, deadline: nil)
        $0.put(b.rawSpan, two.rawSpan, deadline: nil)
      },
    ]
    #expect(Set(others + [base]).count == 5)
    let detour = digest {
      $0.put(b.rawSpan, one.rawSpan, deadline: nil)
      $0.put([9].rawSpan, one.rawSpan, deadline: 3)
      _ = $0.write(b.rawSpan, at: 0, two.rawSpan)
      $0.advance(to: 4)
      $0.setDeadline(b.rawSpan, 5)
      $0.put(a.rawSpan, one.rawSpan, deadline: nil)
    }
    #expect(detour == base)
  }

  @Test("a value written in pieces has the digest of the same value written at once")
  func piecewiseDigest() {
    var random = SeededRandom(1)
    let key = Array("key".utf8)
    for _ in 0..<50 {
      var table = Table(seed: 3)
      var value: [UInt8] = []
      for _ in 0..<12 {
        let part = random.bytes(Int.random(in: 1...5_000, using: &random))
        let offset = Int.random(in: 0...(value.count + 3_000), using: &random)
        value += [UInt8](repeating: 0, count: max(offset + part.count - value.count, 0))
        value.replaceSubrange(offset..<offset + part.count, with: part)
        _ = table.write(key.rawSpan, at: offset, part.rawSpan)
      }
      var other = Table(seed: 3)
      other.put(key.rawSpan, value.rawSpan, deadline: nil)
      #expect(table.digest == other.digest)
      #expect(item(table, key)?.value == value)
    }
  }

  @Test("keys of some slots are counted apart while the table grows and shrinks")
  func departing() {
    var random = SeededRandom(5)
    var table = Table(seed: 3)
    for step in 0..<60_000 {
      if step == 10_000 { table.countDeparting(from: 8192) }
      let key = Array("k\(Int.random(in: 0..<20_000, using: &random))".utf8)
      if step % 40_000 < 20_000 {
        let deadline = step % 3 == 0 ? UInt64(step + 5_000) : nil
        table.put(key.rawSpan, random.bytes(step % 40).rawSpan, deadline: deadline)
      } else {
        _ = table.remove(key.rawSpan)
      }
      guard step % 100 == 0 else { continue }
      table.advance(to: UInt64(step))
      _ = table.countDeparting(20)
    }
    while table.countDeparting(1000) {}
    table.settle(at: 60_000)
    var (count, byteCount) = (0, 0)
    _ = table.scan(from: 0, count: .max) { key, _ in
      guard KeySlot(key).rawValue >= 8192 else { return }
      count += 1
      byteCount += Int(table.usedBytes(of: key))
    }
    #expect(count > 1000)
    #expect(table.departingCounts(of: 0).keys == count && table.departingBytes == byteCount)
  }

  @Test("a scan visits every key that stays exactly once while the table grows and shrinks")
  func scanWhileChanging() {
    var table = Table(seed: 3)
    let staying = (0..<3_000).map { Array("stays\($0)".utf8) }
    for key in staying { table.put(key.rawSpan, key.rawSpan, deadline: nil) }
    var seen: [[UInt8]: Int] = [:]
    var cursor: UInt64 = 0
    var rounds = 0
    repeat {
      cursor = table.scan(from: cursor, count: 50) { key, _ in seen[copy(key), default: 0] += 1 }
      // Ten rounds of growing by 1500 keys each, then ten that take them away again.
      let phase = rounds % 20
      for i in 0..<1_500 {
        let key = Array("passes\(phase % 10 * 1_500 + i)".utf8)
        if phase < 10 {
          table.put(key.rawSpan, key.rawSpan, deadline: nil)
        } else {
          _ = table.remove(key.rawSpan)
        }
      }
      rounds += 1
    } while cursor != 0 && rounds < 1_000
    #expect(cursor == 0 && rounds > 40)
    #expect(staying.allSatisfy { seen[$0] == 1 })
  }

  @Test("a scan goes through keys in order that were chosen to lie together")
  func scanOfChosenKeys() {
    var all = Table(seed: 3)
    for number in 0..<60_000 {
      all.put(Array("\(number)".utf8).rawSpan, [1].rawSpan, deadline: nil)
    }
    // Those in front have the same leading bits, by which buckets are found.
    var chosen: [[UInt8]] = []
    _ = all.scan(from: 0, count: 500) { key, _ in chosen.append(copy(key)) }
    var table = Table(seed: 3)
    for key in chosen.shuffled() { table.put(key.rawSpan, [1].rawSpan, deadline: nil) }
    var seen: [[UInt8]] = []
    _ = table.scan(from: 0, count: .max) { key, _ in seen.append(copy(key)) }
    #expect(seen == chosen && chosen.count >= 500)
  }

  /// The key of eight bytes that has a certain hash where the seed is 0: XXH3, undone step by step.
  private func key(ofHash hash: UInt64) -> [UInt8] {
    let inverse: UInt64 = (0..<5).reduce(0x9fb2_1c65_1e98_df25) { product, _ in
      product &* (2 &- 0x9fb2_1c65_1e98_df25 &* product)
    }
    var bits = (hash ^ hash >> 28 ^ hash >> 56) &* inverse
    bits = (bits ^ (bits >> 35 &+ 8)) &* inverse
    // To add a number turned twice to itself is undone by doing it 63 times more.
    for _ in 0..<63 { bits ^= (bits << 49 | bits >> 15) ^ (bits << 24 | bits >> 40) }
    bits ^= 0x1cad_21f7_2c81_017c ^ 0xdb97_9083_e96d_d4de
    return [32, 40, 48, 56, 0, 8, 16, 24].map { UInt8(truncatingIfNeeded: bits >> $0) }
  }

  @Test("keys that were chosen for one bucket move on as the table grows without holding it up")
  func growthWithChosenKeys() {
    let keys = (1...10_300).map { key(ofHash: $0) }
    var fastest = [Duration](repeating: .seconds(1), count: keys.count)
    for _ in 0..<5 {
      var table = Table(seed: 0)
      for (index, key) in keys.enumerated() {
        let start = CPUClock.now
        table.put(key.rawSpan, [1].rawSpan, deadline: nil)
        fastest[index] = min(fastest[index], CPUClock.now - start)
      }
      var together = 0
      _ = table.scan(from: 0, count: 1) { _, _ in together += 1 }
      #expect(together == keys.count, "they were to lie in the first bucket")
    }
    // One of them moves all those before it. Each looks at them once in any case, a few at a time.
    let usual = fastest.suffix(1_000).sorted()[500]
    #expect(fastest.max()! < usual * 300, "\(usual) as a rule")
  }

  @Test("used bytes are a function of what is stored, whatever was stored before")
  func usedBytes() {
    var one = Table(seed: 3)
    var two = Table(seed: 3)
    let empty = one.sums.usedBytes
    for i in 0..<1_000 {
      one.put(Array("\(i)".utf8).rawSpan, [1, 2, 3].rawSpan, deadline: i % 2 == 0 ? 9 : nil)
    }
    for i in (0..<1_000).reversed() {
      let key = Array("\(i)".utf8)
      two.put(key.rawSpan, [UInt8](repeating: 7, count: 5_000).rawSpan, deadline: 4)
      two.put(key.rawSpan, [1, 2].rawSpan, deadline: nil)
      _ = two.write(key.rawSpan, at: 2, [3].rawSpan)
      if i % 2 == 0 { two.setDeadline(key.rawSpan, 9) }
    }
    #expect(one.sums.usedBytes == two.sums.usedBytes && one.sums.usedBytes > empty + 50_000)
    two.removeAll()
    #expect(two.sums.usedBytes == empty)
  }

  @Test("keys that end together are gone at once, and are removed a few at a time")
  func massExpiry() {
    var table = Table(seed: 3)
    for i in 0..<5_000 { table.put(Array("\(i)".utf8).rawSpan, [1].rawSpan, deadline: 50) }
    table.put([0].rawSpan, [1].rawSpan, deadline: 60)
    table.advance(to: 50)
    #expect(table.count > 4_000 && table.nextDeadline == 51)
    #expect((0..<5_000).allSatisfy { !table.contains(Array("\($0)".utf8).rawSpan) })
    var visited = 0
    #expect(table.scan(from: 0, count: .max) { _, _ in visited += 1 } == 0)
    #expect(visited == 1)
    // A key that waits to be removed does not come back by being written to.
    #expect(table.write([52].rawSpan, at: 0, [7].rawSpan) == 1)
    #expect(table.deadline(of: [52].rawSpan) == nil)
    table.settle(at: 50)
    #expect(table.count == 2 && table.nextDeadline == 60)
  }

  @Test("memory in use follows what is stored")
  func allocatedBytes() {
    var table = Table(seed: 3)
    let empty = table.allocatedBytes
    let value = [UInt8](repeating: 1, count: 1_000_000)
    table.put([1].rawSpan, value.rawSpan, deadline: 10)
    #expect(table.allocatedBytes >= empty + 1_000_000 && table.allocatedBytes < empty + 1_010_000)
    table.put([1].rawSpan, [2].rawSpan, deadline: nil)
    #expect(table.allocatedBytes < empty + 10_000)
    for i in 0..<10_000 { table.put(Array("\(i)".utf8).rawSpan, [1].rawSpan, deadline: 5) }
    table.settle(at: 5)
    #expect(table.count == 1)
    for _ in 0..<20_000 {
      _ = table.write([3].rawSpan, at: 0, [1].rawSpan); _ = table.remove([3].rawSpan)
    }
    #expect(table.allocatedBytes < empty + 400_000)
  }
}
