import CycladesPaxos
import CycladesState

/// Decodes copies of a value whose dictionaries and sets iterate in different orders.
///
/// Swift seeds each hash table with its address, so separately decoded copies differ already. With
/// `SWIFT_DETERMINISTIC_HASHING` the seed is the table's size, so each gets a random capacity too.
struct Copier {
  private var random = SplitMix(seed: 0)

  /// Decodes `bytes`, the encoding of `value`, `count` times.
  mutating func copies<Value>(
    of value: Value, _ bytes: [UInt8], _ codec: StateCodec<Value>, count: Int
  ) throws(StateCodingError) -> [Value] {
    let first = try decode(bytes, codec)
    var copies = [first.copy]
    var source = (bytes: bytes, codec: codec)
    if count > 1, !first.isResized, Self.isHashingDeterministic,
      let other = resizableEncoding(of: value)
    {
      source = other
    }
    while copies.count < count { copies.append(try decode(source.bytes, source.codec).copy) }
    return copies
  }

  private static let isHashingDeterministic = {
    // The order of 32 elements is not the same twice by chance.
    let (first, second) = (Set(0..<32), Set(Array(0..<32)))
    return first.elementsEqual(second)
  }()

  private mutating func decode<Value>(
    _ bytes: [UInt8], _ codec: StateCodec<Value>
  ) throws(StateCodingError) -> (copy: Value, isResized: Bool) {
    var random = SplitMix(seed: random.next())
    // Enough to double the largest table, but bounded for a value with many small ones.
    let shiftMax = max(9, Int.bitWidth - bytes.count.leadingZeroBitCount - 2)
    var budget = 12 << shiftMax
    let copy = try codec.decode(bytes.rawSpan) {
      let spare = 3 << random.index(below: 1 + (budget > 0 ? shiftMax : 3))
      budget -= spare
      return spare
    }
    return (copy, budget != 12 << shiftMax)
  }

  /// Only the default codec resizes tables. For a value with a codec of its own, this is the default
  /// one, if the value is `Codable`, survives that, and has tables.
  private mutating func resizableEncoding<Value>(of value: Value) -> ([UInt8], StateCodec<Value>)? {
    func defaultCodec<Coded: Codable & SendableMetatype>(_ type: Coded.Type) -> StateCodec<Value>? {
      StateCodec<Coded>.codable() as? StateCodec<Value>
    }
    guard let type = Value.self as? any (Codable & SendableMetatype).Type,
      let codec = defaultCodec(type), let bytes = try? codec.encode(value),
      let (copy, isResized) = try? decode(bytes, codec), isResized,
      Difference.between(value, copy) == nil
    else { return nil }
    return (bytes, codec)
  }
}
