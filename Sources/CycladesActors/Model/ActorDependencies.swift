/// The services that an app's methods use, such as an HTTP client, by type. A test passes mocks.
///
/// ```swift
/// options.dependencies[(any Mailer).self] = SMTPMailer()
/// ```
public struct ActorDependencies: Sendable {
  private var values: [ObjectIdentifier: any Sendable] = [:]

  /// Makes an empty set.
  public init() {}

  /// The value that is registered for exactly this type.
  public subscript<Value: Sendable>(type: Value.Type) -> Value? {
    get { values[ObjectIdentifier(type)].map { $0 as! Value } }
    set { values[ObjectIdentifier(type)] = newValue.map { $0 } }
  }
}
