import CycladesReplication
import CycladesTransport

/// Connection IDs that are valid across the reactors of a node.
///
/// Each reactor numbers its own connections. On other reactors an ID carries its reactor's number
/// in the otherwise unused top byte of the slot. So local and remote IDs can share a table, and a
/// remote ID never matches a local connection.
extension ConnectionID {
  private static let reactorShift: UInt64 = 24
  private static let reactorMask: UInt64 = 0xff << reactorShift

  /// The ID under which other reactors know this connection of `reactor`.
  func qualified(by reactor: Int) -> ConnectionID {
    ConnectionID(rawValue: rawValue | UInt64(reactor + 1) << Self.reactorShift)
  }

  /// The reactor that the connection belongs to; `nil` when it is one of this reactor.
  var reactor: Int? {
    let number = Int((rawValue & Self.reactorMask) >> Self.reactorShift)
    return number == 0 ? nil : number - 1
  }

  /// The id that the connection has on its own reactor.
  var local: ConnectionID { ConnectionID(rawValue: rawValue & ~Self.reactorMask) }
}

/// The context's `a` is the connection that sent the command.
extension RequestContext {
  func qualified(by reactor: Int) -> RequestContext {
    RequestContext(a: ConnectionID(rawValue: a).qualified(by: reactor).rawValue, b: b)
  }

  var reactor: Int? { ConnectionID(rawValue: a).reactor }

  var local: RequestContext { RequestContext(a: ConnectionID(rawValue: a).local.rawValue, b: b) }
}
