import CycladesState

/// A message or timer that no longer runs by itself, because it crashed a node, used up its attempts or was set
/// aside by hand. Other systems call it a dead letter.
public struct SetAsideMessage: Sendable, Identifiable, CustomStringConvertible {
  /// Unique in the cluster. A message gets a new one each time that it is set aside.
  public let id: String
  /// The recipient.
  public let actor: ActorAddress
  /// With its labels, as in `deposit(_:)`.
  public let method: String
  /// The name of the timer that sent it.
  public let timer: String?
  /// How its last run ended.
  public let reason: String
  package let arguments: [[UInt8]]

  init(_ stored: SetAsideList.Entry, shard: Int) {
    id = EventPosition(shard: shard, index: stored.number).description
    actor = stored.envelope.actor
    method = stored.envelope.invocation.method
    arguments = stored.envelope.invocation.arguments.copied
    timer = stored.timer?.text
    reason = stored.reason
  }

  /// Decodes an argument, counted from 0.
  public func argument<Value: Codable & Sendable>(at index: Int, as type: Value.Type = Value.self)
    throws -> Value
  {
    try arguments.argument(at: index, of: method, actor)
  }

  /// One line with the ID, the actor, the method, any timer and the reason.
  public var description: String {
    let origin = timer.map { " of the timer \($0.debugDescription)" } ?? ""
    return "\(id) \(actor).\(method)\(origin): \(reason)"
  }
}
