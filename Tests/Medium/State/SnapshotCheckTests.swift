import Synchronization
import Testing

@testable import CycladesState
@testable import CycladesStateTests

private struct Holder<Value: Codable & Sendable>: ReplicatedState, Codable {
  var value: Value

  func apply(_ command: Int, _ context: ApplyContext) {}
}

/// Counts the decoded copies that are alive at once.
private struct Counted: Codable {
  final class Copy: Sendable {
    static let counts = Mutex((live: 0, peak: 0, total: 0))

    init() {
      Self.counts.withLock { $0 = ($0.live + 1, max($0.peak, $0.live + 1), $0.total + 1) }
    }
    deinit { Self.counts.withLock { $0.live -= 1 } }
  }

  private var copy: Copy?

  init() {}

  init(from decoder: any Decoder) throws {
    _ = try String(from: decoder)
    copy = Copy()
  }

  func encode(to encoder: any Encoder) throws {
    try String(repeating: "x", count: 200).encode(to: encoder)
  }
}

/// A negative one encodes, and does not decode.
private struct Size: Codable {
  var value: Int

  init(_ value: Int) { self.value = value }
  init(from decoder: any Decoder) throws { value = Int(try UInt(from: decoder)) }
  func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
}

private struct UserID: Codable, Hashable {
  var number: Int
}

/// The message with which a snapshot of the value fails.
private func refusal<Value: Codable & Sendable>(of value: Value) -> String? {
  let snapshot = TypedSnapshot(
    .state(Holder(value: value)), nil, StateHistory(version: 1), nil, appVersion: 1)
  do { try snapshot.forEachPart(byteCountTarget: 1 << 16) { _ in } } catch { return "\(error)" }
  return nil
}

@Suite(.serialized) struct SnapshotCheckTests {
  private static let count = 10_000

  @Test func theCheckDecodesEveryElementAndHoldsFew() {
    /// Traps unless it sees its collections whole.
    struct Indexed: Codable {
      var items: [Int: Counted]
      var newest: Int

      init(_ items: [Int: Counted]) {
        self.items = items
        newest = items.count - 1
      }

      init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        items = try fields.decode([Int: Counted].self, forKey: .items)
        newest = try fields.decode(Int.self, forKey: .newest)
        precondition(items[newest] != nil)
      }
    }
    func check(_ value: some Codable & Sendable, _ comment: Comment) {
      Counted.Copy.counts.withLock { $0 = (0, 0, 0) }
      #expect(refusal(of: value) == nil, comment)
      let counts = Counted.Copy.counts.withLock { $0 }
      #expect(counts.total >= Self.count && counts.peak <= Self.count / 20, comment)
    }
    let pairs = (0..<Self.count).map { ($0, Counted()) }
    check(pairs.map(\.1), "an array")
    check(TreeDictionary(uniqueKeysWithValues: pairs), "a tree")
    check(Dictionary(uniqueKeysWithValues: pairs.map { (UserID(number: $0), $1) }), "typed keys")
    check(Array(repeating: ["a": pairs.prefix(Self.count / 4).map(\.1)], count: 4), "nested")
    check(Indexed(Dictionary(uniqueKeysWithValues: pairs)), "a type that validates")
  }

  @Test func anElementThatDoesNotDecodeIsNamed() {
    var sizes = (0..<5 * Self.count).map(Size.init)
    sizes[41_000] = Size(-1)
    #expect(refusal(of: sizes)?.contains("value[41000]") == true)
    #expect(refusal(of: ["a": [], "b": sizes])?.contains("value.b[41000]") == true)
    let tree = TreeDictionary(uniqueKeysWithValues: sizes.enumerated().map { ("k\($0)", $1) })
    #expect(refusal(of: tree)?.contains("value.k41000") == true)
  }

  @Test func aCollectionThatComesBackDifferentIsRefused() {
    struct Salted: Codable {
      enum CodingKeys: CodingKey { case salts, sizes }
      let salts = [Int.random(in: 0...(.max)), Int.random(in: 0...(.max))]
      var sizes: [Size]
    }
    let value = Salted(sizes: (0..<5 * Self.count).map(Size.init))
    #expect(refusal(of: value)?.contains("value.salts") == true)
  }

  @Test func keysThatDecodeAsOneAreRefused() {
    struct Rounded: Codable, Hashable {
      var value: Int

      init(_ value: Int) { self.value = value }
      init(from decoder: any Decoder) throws { value = try Int(from: decoder) / 2 }
      func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
    }
    #expect(refusal(of: TreeSet((0..<5 * Self.count).map(Rounded.init))) != nil)
  }
}
