internal import CCycladesReactor

/// Whether other listeners may share a listener's port (`SO_REUSEPORT`).
///
/// The kernel spreads connections over the listeners that share a port. It would also let a
/// listener join an unrelated server, so the first listener of a group must find the port free.
public enum PortSharing: Sendable, Hashable {
  /// The port is not shared.
  case none
  /// The port must be free, and other listeners may join afterwards.
  case first
  /// Joins the listeners that already share the port.
  case joined

  var raw: cyc_sharing {
    switch self {
    case .none: CYC_SHARING_NONE
    case .first: CYC_SHARING_FIRST
    case .joined: CYC_SHARING_JOINED
    }
  }
}
