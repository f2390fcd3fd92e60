import CycladesState

/// A state as it once was, to tell whether it has changed since.
enum ComparableState: Sendable {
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
      let earlier = (copy as! [State])[0]
      if (try? StateCodec<State>.codable().sharesEncoding(earlier, state)) == true { return true }
      let bytes = try Self.bytes(of: state, codec)
      do {
        return try StateCodec<State>.codable().withBytes(of: earlier, atMost: bytes.count) { old in
          bytes.withBytes { $0.hasSameBytes(as: old) }
        } == true
      } catch {
        return (try? codec.bytes(of: earlier))?.elementsEqual(bytes) == true
      }
    }
  }

  /// A copy that shares no object with the state, if it was encoded.
  func decoded<State: Codable & Sendable>(_ codec: StateCodec<State>) -> State? {
    guard case .encoded(let bytes) = self else { return nil }
    return (try? bytes.decoded() as State) ?? bytes.withBytes { try? codec.decode($0) }
  }

  /// Equal bytes for equal states, which an app's own codec may not give.
  private static func bytes<State: Codable & Sendable>(of state: State, _ codec: StateCodec<State>)
    throws -> SmallBytes
  {
    try (try? SmallBytes(encoding: state)) ?? codec.bytes(of: state)
  }
}
