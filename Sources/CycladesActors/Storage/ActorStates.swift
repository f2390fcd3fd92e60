import CycladesState
import HashTreeCollections

/// What a commit stores of an actor's state.
struct StateChange: Sendable {
  var bytes: SmallBytes
  /// Whether the bytes are changes, which format 2 adds, and not the whole state.
  var isDelta = false
}

/// An actor's state as its replicas hold it. A copy is cheap, and any thread may read it.
typealias StoredState = SmallBytes

/// The states of a shard's actors. A `name` is an encoded `ActorAddress`.
struct ActorStates: Sendable {
  /// By type and key.
  private var states: [String: TreeDictionary<ExactString, SmallBytes>] = [:]

  var count: Int { states.values.reduce(0) { $0 + $1.count } }

  func state(of name: RawSpan) -> StoredState? {
    let (type, key) = Self.split(name)
    return states[type]?[key]
  }

  /// Stores the bytes of a `StateChange`.
  mutating func apply(_ bytes: RawSpan, isDelta: Bool, to name: RawSpan) {
    let (type, key) = Self.split(name)
    states[type, default: [:]][key] = SmallBytes(copying: bytes)
  }

  mutating func remove(_ name: RawSpan) {
    let (type, key) = Self.split(name)
    states[type]?[key] = nil
  }

  private static func split(_ name: RawSpan) -> (type: String, key: ExactString) {
    var input = ByteReader(name)
    return try! (input.text(), ExactString(input.text()))
  }
}

extension ActorStates: FastCodable {
  init(from decoder: any Decoder) throws {
    states = try decoder.singleValueContainer().decode(type(of: states))
  }

  func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(states)
  }

  init(fastDecoding decoder: inout FastDecoder) throws { throw FastDecoder.mismatch }
  func fastEncode(to encoder: inout FastEncoder) throws { try encoder.encode(states) }
}
