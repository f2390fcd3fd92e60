import CycladesReplication
import CycladesState

/// The keys of a shard's runs. An idempotency key is stored under its own name, which begins with `a`.
enum RowKey {
  static let idempotencyKeys = [UInt8(ascii: "a")]
  /// Followed by an entry of an index, `KeyRange.groupEnd` and the actor's key. Such a row has no value.
  static let indexed = [UInt8(ascii: "i")]
  /// These two are followed by an actor's path.
  static let entries = [UInt8(ascii: "e")]
  static let states = [UInt8(ascii: "s")]

  /// Ends the name of a type, which has none.
  static let slash = UInt8(ascii: "/")

  static func states(ofType type: String) -> [UInt8] { states + type.utf8 + [slash] }

  /// Of the key of a state.
  static func actor(of key: RawSpan) -> ActorAddress {
    ActorAddress(path: ExactString(String(copying: key.extracting(droppingFirst: states.count))))
  }

  static func append(entry: RawSpan, key: RawSpan, to output: inout [UInt8]) {
    output += indexed
    output.append(copying: entry)
    output.append(KeyRange.groupEnd)
    output.append(copying: key)
  }

  static func append(_ prefix: [UInt8], type: RawSpan, key: RawSpan, to output: inout [UInt8]) {
    output += prefix
    output.append(copying: type)
    output.append(slash)
    output.append(copying: key)
  }

  static func key(_ prefix: [UInt8], of name: RawSpan) -> [UInt8] {
    let (type, key) = ActorStates.split(name)
    var output: [UInt8] = []
    output.reserveCapacity(name.byteCount)
    append(prefix, type: name.extracting(type), key: name.extracting(key), to: &output)
    return output
  }
}

// A row has a state as a snapshot does.
extension StoredState {
  /// A row that does not decode gives a state that fails to activate.
  init(row: RawSpan, deltas: RawSpan = RawSpan()) {
    guard let base = try? FastDecoder.reading(row, { try StoredState(from: &$0) }) else {
      self.init()
      return
    }
    self = base
    var input = ByteReader(deltas)
    while let delta = try? input.fieldSpan() { apply(delta: delta) }
  }

  func withRow<Value>(_ body: (RawSpan) -> Value) -> Value {
    FastEncoder.lend { output in
      // Only a limit on the encoder could make it throw.
      try! write(to: &output)
      return output.withBytes(body)
    }
  }
}
