/// The processor architecture that a node was built for.
package enum Architecture: UInt8, Sendable, CustomStringConvertible {
  case x86 = 1
  case arm = 2
  case other = 255

  /// The architecture of this build.
  package static var native: Architecture {
    #if arch(x86_64)
      .x86
    #elseif arch(arm64)
      .arm
    #else
      .other
    #endif
  }

  /// The architecture with a number in a hello; `nil` for 0.
  static func decode(_ code: UInt8) -> Architecture? {
    code == 0 ? nil : Architecture(rawValue: code) ?? .other
  }

  /// The name that `uname -m` prints.
  package var description: String {
    switch self {
    case .x86: "x86_64"
    case .arm: "aarch64"
    case .other: "another architecture"
    }
  }
}

/// The versions and architecture that a node sends in the handshake, so that a log is replicated
/// only among nodes that apply it identically.
package struct Compatibility: Sendable, Equatable {
  /// The highest cluster version that the node's build supports.
  package var supportedVersion: UInt32 = 1
  /// The version recorded in its data folder. The node refuses peers that do not support it.
  package var requiredVersion: UInt32 = 1
  /// `nil` where the state machines do not depend on it.
  var architecture: Architecture?
}
