import CycladesStateMachine

/// The types with which a ``ReplicatedState`` declares its optional properties.
///
/// Swift takes a property of another type for an unrelated one, and uses the default. Here it is seen,
/// and so refused at the start.
public protocol StateDeclarations {
  /// `Int`.
  associatedtype DeclaredAppVersion = Int
  /// `Int`.
  associatedtype DeclaredEventRetention = Int
  /// `UInt64?`.
  associatedtype DeclaredDeadline = UInt64?

  /// See ``ReplicatedState/appVersion``.
  static var appVersion: DeclaredAppVersion { get }
  /// See ``ReplicatedState/eventRetentionBytes``.
  static var eventRetentionBytes: DeclaredEventRetention { get }
  /// See ``ReplicatedState/nextDeadline``.
  var nextDeadline: DeclaredDeadline { get }
}

extension StateDeclarations {
  static func checkDeclarations() throws(ReplicationError) {
    let declarations: [(name: String, declared: Any.Type, expected: Any.Type)] = [
      ("appVersion", DeclaredAppVersion.self, Int.self),
      ("eventRetentionBytes", DeclaredEventRetention.self, Int.self),
      ("nextDeadline", DeclaredDeadline.self, UInt64?.self),
    ]
    for (name, declared, expected) in declarations where declared != expected {
      throw ReplicationError(
        .badConfiguration,
        "`\(Self.self).\(name)` would be ignored, because its type is \(declared). Make it "
          + "\(expected), or rename it (not done)")
    }
  }
}
