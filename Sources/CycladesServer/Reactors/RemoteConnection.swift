import CycladesReplication
import CycladesTransport

/// Connections as the other reactors of their node know them.
///
/// Every reactor numbers its connections by itself. For the others the number of the reactor stands in
/// the upper byte of the slot, which none of a reactor's own connections has in use: so what belongs to
/// a client elsewhere can stand beside what belongs to one here, and finds nobody if it is taken for that.
extension ConnectionID {
  private static let reactorShift: UInt64 = 24
  private static let reactorMask: UInt64 = 0xff << reactorShift

  /// The id under which others know this connection of `reactor`.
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

/// The first word is the connection that a command came from.
extension RequestContext {
  func qualified(by reactor: Int) -> RequestContext {
    RequestContext(a: ConnectionID(rawValue: a).qualified(by: reactor).rawValue, b: b)
  }

  var reactor: Int? { ConnectionID(rawValue: a).reactor }

  var local: RequestContext { RequestContext(a: ConnectionID(rawValue: a).local.rawValue, b: b) }
}
