/// Codes Foundation's `Data` as one block, where its own conformance takes a call for each byte. The
/// bytes are the same. The type is known by its name, because this module links no Foundation.
enum FoundationData {
  private final class Match: Sendable {
    let isData: Bool
    init(_ type: Any.Type) { isData = names.contains(String(reflecting: type)) }
  }

  private static let names = ["FoundationEssentials.Data", "Foundation.Data"]
  private static let matches = TypeCache()

  @inline(__always) static func isType<Value>(_ type: Value.Type) -> Bool {
    MemoryLayout<Value>.size == 16 && matches.object(for: type) { Match(type) }.isData
  }

  @inline(never) static func bytes(of data: some Any) -> [UInt8] {
    func copy(_ data: some Sequence) -> [UInt8] { identityCast(Array(data)) }
    let sequence = data as! any Sequence
    return copy(sequence)
  }

  @inline(never) static func make<Value>(_ type: Value.Type, of bytes: [UInt8]) -> Value {
    func make<Data: RangeReplaceableCollection>(_: Data.Type) -> Value {
      identityCast(Data(identityCast(bytes, to: [Data.Element].self)))
    }
    let collection = type as! any RangeReplaceableCollection.Type
    return make(collection)
  }
}
