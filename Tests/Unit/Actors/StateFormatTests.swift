import Foundation
import Testing

@testable import CycladesActors

/// Pins the bytes that logs and snapshots hold.
@Suite struct StateFormatTests {
  private var states = ActorStates()
  private var tracker = StateTracker()

  private func name(_ type: String = "T", _ key: String = "k") -> [UInt8] {
    [type, key].flatMap { [UInt8($0.utf8.count), 0, 0, 0] + $0.utf8 }
  }

  private var snapshot: [UInt8] { get throws { try StateCodec.codable().encode(states) } }

  private mutating func commit<State: Codable & Sendable>(
    _ state: State, _ request: ChangeRequest = .init()
  ) throws -> [UInt8]? {

    guard
      let change = try tracker.advance(to: state, .codable(), isUntouched: false, request)
    else { return nil }
    let (bytes, name) = (change.bytes.withBytes { [UInt8](copying: $0) }, name())
    states.apply(bytes.rawSpan, isDelta: change.isDelta, to: name.rawSpan)
    #expect(try StateCodec<ActorStates>.codable().decode(snapshot).byteCount == states.byteCount)
    return bytes
  }

  @Test mutating func wholeStatesAreStoredAsInFormat1() throws {
    let bytes = try StateCodec.codable().encode(["a": [1]])
    let written = try commit(["a": [1]])
    #expect(written == bytes)
    var model = ["T": ["k": bytes]]
    var earlier = (states, model)
    for step in 0..<2000 {
      let (type, key) = (step == 3 ? "Emptied" : "Cart", "\(step * 7 % 611)")
      let (name, state) = (
        name(type, key), [UInt8](repeating: UInt8(step % 256), count: step % 400)
      )
      states.apply(state.rawSpan, isDelta: false, to: name.rawSpan)
      if step % 3 == 0 { states.remove(name.rawSpan) }
      model[type, default: [:]][key] = step % 3 == 0 ? nil : state
      if step == 500 { earlier = (states, model) }
    }
    let codec = StateCodec<ActorStates>.codable()
    for (states, model) in [earlier, (states, model)] {
      let expected = try StateCodec.codable().encode(model)
      let isSame = try [states, codec.decode(expected)].allSatisfy {
        try codec.encode($0) == expected
      }
      #expect(isSame)
    }
  }

  @Test(arguments: [0, 1, 14, 15, 70_000]) func dataIsItsBytes(count: Int) throws {
    let bytes = (0..<count + 1).map { UInt8(truncatingIfNeeded: $0) }
    let (codec, data) = (StateCodec<[String: Data]>.codable(), ["a": Data(bytes).dropFirst()])
    let encoded = try codec.encode(data)
    #expect(try encoded == StateCodec.codable().encode(["a": Array(bytes.dropFirst())]))
    #expect(try codec.decode(encoded) == data)
  }

  @Test func aUUIDIsItsString() throws {
    let string = "01234567-89AB-CDEF-FEDC-BA9876543210"
    let expected = try StateCodec.codable().encode([string])
    #expect(try StateCodec.codable().encode([UUID(uuidString: string)]) == expected)
  }

  @Test mutating func format2() throws {
    var items: DurableDictionary = ["a": 1]
    let first = try commit(items)
    #expect(first == [14, 6, 1, 0, 2, 0, 2, 28, 10, 2, 8, 1, 97, 3, 1, 0, 0])
    items["b"] = 2
    items["a"] = nil
    let second = try commit(items)
    #expect(second == [1, 2, 2, 4, 2, 10, 28, 10, 2, 8, 1, 98, 3, 2, 0, 0])
    let stored: [UInt8] = [10, 2, 9, 3, 6, 1, 0, 10, 2, 3, 1, 9, 7, 10, 2, 8, 1, 98, 3, 2]
    #expect(try snapshot == [11, 1, 1, 84, 11, 1, 1, 107] + stored)
  }

  @Test mutating func aMigrationIsSpreadOverCommits() throws {
    _ = try commit(DurableArray(repeating: FirstCatalog.Key(number: 1), count: 100))
    var keys = DurableArray<CatalogState.Key>()
    let name = name()
    tracker = try StateTracker(states.state(of: name.rawSpan)!, .codable()) {
      (loaded: DurableArray<CatalogState.Key>) in
      keys = loaded
      return loaded
    }
    let request = ChangeRequest(changeBytesMax: 1000)
    var sizes: [Int] = []
    while tracker.committed.hasStaleEntries, sizes.count < 10 {
      #expect(try commit(keys, request) == nil, "only a change carries a migration")
      keys[0].number += 1
      sizes.append(try #require(try commit(keys, request)).count)
    }
    #expect(sizes.count == 5 && sizes.allSatisfy { $0 < 600 })
    let migrated = try snapshot
    self = Self()
    _ = try commit(keys)
    #expect(try snapshot == migrated)
  }
}
