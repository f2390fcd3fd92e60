import CycladesStateMachine

/// The place of an event among those of its shard, which is the same on every node.
public struct EventPosition: Sendable, Hashable, Codable, LosslessStringConvertible {
  /// The shard that emitted the event; 0 for a ``Replicated``.
  public var shard: Int
  /// The event's number, from 1. Events of all types share one sequence, and 0 precedes the first.
  public var index: UInt64

  /// Makes a position.
  public init(shard: Int = 0, index: UInt64) {
    self.shard = shard
    self.index = index
  }

  /// Parses `shard:index`.
  public init?(_ description: String) {
    let parts = description.split(separator: ":", omittingEmptySubsequences: false)
    guard parts.count == 2, let shard = UInt16(parts[0]), let index = UInt64(parts[1]) else {
      return nil
    }
    self.init(shard: Int(shard), index: index)
  }

  /// `shard:index`.
  public var description: String { "\(shard):\(index)" }
}

/// An event that has committed with its command.
public struct CommittedEvent<Value: Sendable>: Sendable {
  /// What `apply` emitted.
  public let value: Value
  /// The position after which to resume, once the event is processed.
  public let position: EventPosition
}

/// An event type whose stored name is independent of its name in Swift, so that it can be renamed.
public protocol NamedEvent: Codable, Sendable {
  /// The name under which events of this type are stored.
  static var eventName: String { get }
}

/// The name under which events of a type are stored.
package func eventName(of type: Any.Type) -> String {
  (type as? any NamedEvent.Type)?.eventName ?? String(describing: type)
}

/// A stream of events cannot continue.
public struct EventError: Error, CustomStringConvertible {
  /// The causes.
  public enum Code: Sendable {
    /// Events after the position are no longer retained.
    case gone
    /// The position is of another shard, or beyond the last event.
    case invalidPosition
    /// An event does not decode as the requested type, or could be of another type of its name.
    case undecodable
  }

  /// The cause.
  public let code: Code
  /// Where a stream can resume, at the cost of the events that this error is about.
  public let resumption: EventPosition
  /// One line with the cause and the remedy.
  public let description: String
}
