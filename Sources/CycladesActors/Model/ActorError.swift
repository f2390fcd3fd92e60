import CycladesState

/// Why a call to an actor failed, unless its method threw a `Codable` error of its own.
public struct ActorError: Error, CustomStringConvertible {
  /// The kinds of failure; new ones may be added.
  public struct Code: Sendable, Hashable, CustomStringConvertible {
    /// The name of the code.
    public let description: String

    /// The node has no such type of actor.
    public static let unknownActor = Code(description: "unknownActor")
    /// The actor has no such method on the node that runs it.
    public static let unknownMethod = Code(description: "unknownMethod")
    /// An argument, a result or the state cannot be encoded or decoded.
    public static let coding = Code(description: "coding")
    /// A key, a state, a message or a result is above its limit.
    public static let tooLarge = Code(description: "tooLarge")
    /// Too many calls or messages are waiting.
    public static let overloaded = Code(description: "overloaded")
    /// The call would store more, and a node has reached ``ActorOptions/storedBytesMax`` or has a full disk.
    public static let memoryLimit = Code(description: "memoryLimit")
    /// The file with the actor's state or idempotency key is damaged, and could not be repaired.
    public static let damaged = Code(description: "damaged")
    /// Another actor has the value that the method would give to a unique ``ActorIndex``.
    public static let duplicateValue = Code(description: "duplicateValue")
    /// The idempotency key has been used for a call with other arguments.
    public static let keyReused = Code(description: "keyReused")
    /// The call has run under its idempotency key, and its result was deleted with the actor.
    public static let erased = Code(description: "erased")
    /// The actor has changed since it was inspected, so it was not edited.
    public static let changed = Code(description: "changed")
    /// An ``ActorIndex`` cannot be queried yet, because it does not have all actors.
    public static let indexIncomplete = Code(description: "indexIncomplete")
    /// The method, or the call as a whole, took too long.
    public static let timeout = Code(description: "timeout")
    /// Actors wait for each other.
    public static let cycle = Code(description: "cycle")
    /// The method threw an error that cannot be sent.
    public static let threw = Code(description: "threw")
    /// The method, or one that it awaited, crashed its node. Repeating the call may crash another.
    public static let trapped = Code(description: "trapped")
    /// The node crashed on another thread, for which the method may have been waiting.
    public static let crashed = Code(description: "crashed")
    /// The task was cancelled, or the node has stopped.
    public static let interrupted = Code(description: "interrupted")
    /// The API was used in a way that it does not support.
    public static let misuse = Code(description: "misuse")
  }

  /// Whether a call has taken effect.
  public enum Outcome: String, Sendable {
    /// It has, so do not repeat it.
    case done
    /// It has not, and never will.
    case notDone = "not done"
    /// It may have, or still may.
    case unknown
  }

  /// The kind of failure.
  public let code: Code
  /// The actor that was called.
  public let actor: ActorAddress
  /// Whether the call has taken effect.
  public internal(set) var outcome: Outcome
  /// What failed, and what to do about it.
  public let message: String

  init(_ code: Code, _ actor: ActorAddress, _ outcome: Outcome = .notDone, _ message: String) {
    self.code = code
    self.actor = actor
    self.outcome = outcome
    self.message = message
  }

  /// Whether the actor's node lacks the method that was called, so that nothing has run.
  var isOfMissingMethod: Bool {
    // A method's error has the code of the call that failed inside it. Every release marks it so.
    code == .unknownMethod && outcome == .notDone && !message.hasPrefix(CallResult.nestedPrefix)
  }

  /// One line with the actor, the outcome and the cause.
  public var description: String { "\(actor) (\(outcome.rawValue)): \(message)" }
}

/// How a call ended, as it is sent and stored.
enum CallResult: Sendable {
  case value(SmallBytes)
  /// A `Codable` error of the app, with the mangled name of its type.
  case thrown(type: String, [UInt8], description: String)
  case failure(ActorError.Code, ActorError.Outcome, String)

  /// Part of the format: it tells a method's failed call from a refusal of the method itself.
  fileprivate static let nestedPrefix = "the method failed because of "

  static func failure(_ code: ActorError.Code, _ message: String) -> CallResult {
    .failure(code, .notDone, message)
  }

  init(_ error: any Error) {
    func encode<Failure: Codable & Error>(_ error: Failure) -> CallResult? {
      guard let name = _mangledTypeName(Failure.self),
        let bytes = try? StateCodec<Failure>.codable().encode(error)
      else { return nil }
      return .thrown(type: name, bytes, description: "\(error)")
    }
    if let inner = error as? ActorError {
      self = .failure(inner.code, Self.nestedPrefix + inner.description)
    } else if let codable = error as? any Codable & Error, let result = encode(codable) {
      self = result
    } else {
      self = .failure(.threw, "the method threw \(error)")
    }
  }

  var isValue: Bool { if case .value = self { true } else { false } }

  /// Whether the method itself has returned or thrown this.
  var isFromMethod: Bool {
    if case .failure(let code, _, _) = self { code == .threw } else { true }
  }

  /// Whether a node has lacked the type or the method, or could not read what the method passed on.
  var needsAnotherRelease: Bool {
    guard case .failure(let code, _, let message) = self else { return false }
    return code == .unknownActor || code == .unknownMethod
      || code == .coding && message.hasPrefix(Self.nestedPrefix)
  }

  /// Why the method failed, in few enough bytes to be stored.
  var reason: String {
    let text =
      switch self {
      case .value: ""
      case .thrown(_, _, let description): "the method threw \(description)"
      case .failure(_, _, let message): message
      }
    return String(text.unicodeScalars.prefix(1024))
  }

  /// Set if the call has crashed a node.
  var blame: Turn.Blame? {
    guard case .failure(let code, _, _) = self else { return nil }
    return code == .trapped ? .trapped : code == .crashed ? .suspected : nil
  }

  /// The encoded value. Throws what the caller is to see.
  func get(_ actor: ActorAddress) throws -> SmallBytes {
    func decode<Failure: Codable & Error>(_: Failure.Type, _ bytes: [UInt8]) -> (any Error)? {
      try? StateCodec<Failure>.codable().decodeKnownFields(bytes)
    }
    switch self {
    case .value(let bytes): return bytes
    case .failure(let code, let outcome, let message):
      throw ActorError(code, actor, outcome, message)
    case .thrown(let name, let bytes, let description):
      if let type = _typeByName(name) as? any (Codable & Error).Type,
        let error = decode(type, bytes)
      {
        throw error
      }
      throw ActorError(.threw, actor, .notDone, "the method threw \(description)")
    }
  }

  /// A value is stored as it is, and none begins with one of these or with a tag of `KeyedResult`.
  private static let (thrownTag, failureTag): (UInt8, UInt8) = (0xFE, 0xFF)

  var encoded: SmallBytes {
    var output = Reply()
    switch self {
    case .value(let bytes): return bytes
    case .thrown(let type, let bytes, let description):
      output.append(Self.thrownTag)
      output.append(field: type)
      output.append(field: bytes)
      output.append(field: String(description.prefix(4096)))
    case .failure(let code, let outcome, let message):
      output.append(Self.failureTag)
      for text in [code.description, outcome.rawValue, String(message.prefix(4096))] {
        output.append(field: text)
      }
    }
    return SmallBytes(output.bytes)
  }

  init(decoding encoded: SmallBytes) {
    let result = try? encoded.withBytes { bytes -> CallResult in
      var input = ByteReader(bytes)
      switch input.read(UInt8.self) {
      case Self.thrownTag:
        return .thrown(type: try input.text(), try input.field(), description: try input.text())
      case Self.failureTag:
        return .failure(
          .init(description: try input.text()), .init(rawValue: try input.text()) ?? .unknown,
          try input.text())
      default: return .value(encoded)
      }
    }
    self = result ?? .failure(.coding, .unknown, "the reply is malformed; run compatible releases")
  }
}
