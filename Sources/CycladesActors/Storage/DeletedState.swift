import CycladesState

/// The state that `delete()` has removed, to tell whether the method then sets another.
enum DeletedState: Sendable {
  /// Of a state that may change through a reference.
  case encoded(SmallBytes)
  case copy(any Sendable)

  init<State: Codable & Sendable>(_ state: State, _ codec: StateCodec<State>) throws {
    self =
      ValueSemantics.hold(for: State.self)
      ? .copy([state]) : .encoded(try Self.bytes(of: state, codec))
  }

  func equals<State: Codable & Sendable>(_ state: State, _ codec: StateCodec<State>) throws -> Bool
  {
    switch self {
    case .encoded(let bytes): return try Self.bytes(of: state, codec).elementsEqual(bytes)
    case .copy(let copy):
      // In an array, because a cast would unwrap an optional state.
      let deleted = (copy as! [State])[0]
      if (try? Self.areIdentical(deleted, state)) == true { return true }
      let bytes = try Self.bytes(of: state, codec)
      do {
        return try StateCodec<State>.codable().withBytes(of: deleted, atMost: bytes.count) { old in
          bytes.withBytes { $0.hasSameBytes(as: old) }
        } == true
      } catch {
        return (try? codec.bytes(of: deleted))?.elementsEqual(bytes) == true
      }
    }
  }

  /// Compares without encoding the entries of durable collections.
  private static func areIdentical<State: Codable & Sendable>(_ a: State, _ b: State) throws -> Bool
  {
    let codec = StateCodec<State>.codable()
    return try codec.withBytes(of: a, referring: .durable) { first, collections in
      try codec.withBytes(of: b, referring: .durable, known: collections) { second, _ in
        first.hasSameBytes(as: second)
      }
    }
  }

  /// Equal bytes for equal states, which an app's own codec may not give.
  private static func bytes<State: Codable & Sendable>(of state: State, _ codec: StateCodec<State>)
    throws -> SmallBytes
  {
    try (try? SmallBytes(encoding: state)) ?? codec.bytes(of: state)
  }
}
