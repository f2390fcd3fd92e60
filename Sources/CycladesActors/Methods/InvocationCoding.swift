import CycladesState
public import Distributed

/// Encodes the arguments of a call. Only the compiler's code uses it.
public struct ActorInvocationEncoder: DistributedTargetInvocationEncoder {
  /// Arguments and results are `Codable`.
  public typealias SerializationRequirement = Codable & Sendable

  /// Set if the call becomes a message or a timer.
  let recorder = CallRecorder.current
  var arguments = Arguments()
  /// Thrown once the actor is known, so that the error can name it.
  var failure: (code: ActorError.Code, message: String)?

  /// Generic methods are not supported.
  public mutating func recordGenericSubstitution<T>(_ type: T.Type) {
    failure = (.misuse, "a distributed method of a durable actor cannot be generic")
  }

  /// Encodes an argument.
  public mutating func recordArgument<Value: Codable & Sendable>(
    _ argument: RemoteCallArgument<Value>
  ) throws {
    do {
      let bytes = try SmallBytes(encoding: argument.value)
      if recorder != nil {
        try bytes.withBytes { try StateCodec<Value>.codable().checkReadable($0) }
      }
      arguments.append(bytes)
    } catch {
      failure = (.coding, "the argument `\(argument.name)` cannot be encoded: \(error)")
    }
  }

  /// Does nothing.
  public mutating func recordReturnType<Result: Codable & Sendable>(_ type: Result.Type) throws {}
  /// Does nothing.
  public mutating func recordErrorType<Failure: Error>(_ type: Failure.Type) {}
  /// Does nothing.
  public mutating func doneRecording() {}
}

/// Decodes the arguments of a call. Only the compiler's code uses it.
public struct ActorInvocationDecoder: DistributedTargetInvocationDecoder {
  /// Arguments and results are `Codable`.
  public typealias SerializationRequirement = Codable & Sendable

  struct Failure: Error { let message: String }

  private var arguments: Arguments.Iterator
  private var position = 0

  init(_ arguments: Arguments) { self.arguments = arguments.makeIterator() }

  /// Decodes an argument. An optional one that the caller does not know is `nil`.
  public mutating func decodeNextArgument<Argument: Codable & Sendable>() throws -> Argument {
    position += 1
    guard let argument = arguments.next() else {
      if let optional = Argument.self as? any ExpressibleByNilLiteral.Type {
        return optional.init(nilLiteral: ()) as! Argument
      }
      throw Failure(message: "argument \(position) is missing")
    }
    do { return try argument.decoded() } catch {
      throw Failure(message: "argument \(position) does not decode as \(Argument.self): \(error)")
    }
  }

  /// There are none.
  public mutating func decodeGenericSubstitutions() -> [any Any.Type] { [] }
  /// The method's own type is used.
  public mutating func decodeErrorType() -> (any Any.Type)? { nil }
  /// The method's own type is used.
  public mutating func decodeReturnType() -> (any Any.Type)? { nil }
}

/// Encodes how a method ended. Only the compiler's code uses it.
public final class ActorResultHandler: DistributedTargetInvocationResultHandler, @unchecked Sendable
{
  /// Arguments and results are `Codable`.
  public typealias SerializationRequirement = Codable & Sendable

  /// Only the task of the method uses it.
  var result = CallResult.value(.empty)
  /// Whether this node's release cannot read the arguments or the state, or an earlier method has spoilt
  /// the actor. Such a failure does not count against a message.
  var isExcused = false

  /// Encodes a result.
  public func onReturn<Success: Codable & Sendable>(value: Success) async throws {
    do {
      result = .value(try SmallBytes(encoding: value))
    } catch {
      result = .failure(.coding, "the result cannot be encoded: \(error)")
    }
  }

  /// Does nothing.
  public func onReturnVoid() async {}

  /// Encodes an error.
  public func onThrow<Failure: Error>(error: Failure) async {
    let undecodable = error as? ActorInvocationDecoder.Failure
    isExcused = undecodable != nil
    result = undecodable.map { .failure(.coding, $0.message) } ?? CallResult(error)
  }
}
