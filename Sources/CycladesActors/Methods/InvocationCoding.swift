import CycladesState
public import Distributed
import Synchronization

/// Encodes the arguments of a call. Only the compiler's code uses it.
public struct ActorInvocationEncoder: DistributedTargetInvocationEncoder {
  /// Arguments and results are `Codable`.
  public typealias SerializationRequirement = Codable & Sendable

  /// Set if the call becomes a message or a timer.
  let recorder = CallRecorder.current
  var arguments: [SmallBytes] = []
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

  let arguments: [SmallBytes]
  var position = 0

  /// Decodes an argument. An optional one that the caller does not know is `nil`.
  public mutating func decodeNextArgument<Argument: Codable & Sendable>() throws -> Argument {
    position += 1
    guard position <= arguments.count else {
      if let optional = Argument.self as? any ExpressibleByNilLiteral.Type {
        return optional.init(nilLiteral: ()) as! Argument
      }
      throw Failure(message: "argument \(position) is missing")
    }
    do { return try arguments[position - 1].decoded() } catch {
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
public final class ActorResultHandler: DistributedTargetInvocationResultHandler, Sendable {
  /// Arguments and results are `Codable`.
  public typealias SerializationRequirement = Codable & Sendable

  let result = Mutex(CallResult.value(.empty))

  /// Encodes a result.
  public func onReturn<Success: Codable & Sendable>(value: Success) async throws {
    do {
      let bytes = try SmallBytes(encoding: value)
      result.withLock { $0 = .value(bytes) }
    } catch {
      result.withLock { $0 = .failure(.coding, "the result cannot be encoded: \(error)") }
    }
  }

  /// Does nothing.
  public func onReturnVoid() async {}

  /// Encodes an error.
  public func onThrow<Failure: Error>(error: Failure) async {
    let undecodable = error as? ActorInvocationDecoder.Failure
    result.withLock { $0 = undecodable.map { .failure(.coding, $0.message) } ?? CallResult(error) }
  }
}
