import CycladesOperations
import CycladesState
public import FoundationEssentials

/// A message that was sent to an actor, and has not taken effect yet.
public struct ActorMessage: Codable, Sendable {
  /// The name of the recipient's type.
  public let type: String
  /// The recipient's key.
  public let key: String
  /// With its labels, as in `deposit(_:)`.
  public let method: String
  /// The name of the timer that sent it.
  public let timer: String?
  /// How often it has run and failed.
  public let failureCount: Int
  /// How the last of those runs ended.
  public let lastError: String?
  /// Whether it no longer runs by itself; see ``SetAsideMessage``.
  public let isSetAside: Bool
  package let arguments: [[UInt8]]

  init(_ message: Message, to actor: ActorAddress, isSetAside: Bool = false) {
    type = actor.type
    key = actor.key
    method = message.invocation.method
    timer = message.timer?.text
    failureCount = message.attemptCount
    lastError = message.lastFailure?.reason
    self.isSetAside = isSetAside
    arguments = message.invocation.arguments.copied
  }

  /// The recipient.
  public var actor: ActorAddress { ActorAddress(type: type, key: key) }

  /// Decodes an argument, counted from 0.
  public func argument<Value: Codable & Sendable>(at index: Int, as type: Value.Type = Value.self)
    throws -> Value
  {
    try arguments.argument(at: index, of: method, actor)
  }
}

/// A timer of an actor that has not fired yet.
public struct ActorTimer: Codable, Sendable {
  /// As it was given to `schedule`.
  public let name: String
  /// When it fires.
  public let dueAt: Date
  /// The method that it calls, with its labels.
  public let method: String
  package let arguments: [[UInt8]]
  private let owner: ExactString

  init(_ name: String, of actor: ActorAddress, dueAt: Date, _ invocation: Invocation) {
    self.name = name
    self.dueAt = dueAt
    method = invocation.method
    arguments = invocation.arguments.copied
    owner = actor.path
  }

  /// Decodes an argument, counted from 0.
  public func argument<Value: Codable & Sendable>(at index: Int, as type: Value.Type = Value.self)
    throws -> Value
  {
    try arguments.argument(at: index, of: method, ActorAddress(path: owner))
  }
}

/// All that a shard has of one actor beside its state.
struct ActorDetails: Codable, Sendable {
  var timers: [ActorTimer] = []
  var mailbox: [ActorMessage] = []
  var setAside: [SetAsideList.Entry] = []
  /// What its leader would commit a change under.
  var appVersion = 1
  var stateBytesMax = 0
  var collectionBytesMax = 0
}

extension Arguments {
  var copied: [[UInt8]] { map { $0.withBytes { [UInt8](copying: $0) } } }
}

extension [[UInt8]] {
  func argument<Value: Codable & Sendable>(at index: Int, of method: String, _ actor: ActorAddress)
    throws -> Value
  {
    guard indices.contains(index) else {
      throw ActorError(.misuse, actor, .notDone, "\(method) has no argument at index \(index)")
    }
    return try SmallBytes(self[index]).decoded(droppingUnknownFields: true)
  }
}
