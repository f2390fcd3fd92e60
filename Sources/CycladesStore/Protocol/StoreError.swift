/// Why the store could not be set up or changed, or its state not restored.
public struct StoreError: Error, Hashable, Sendable, CustomStringConvertible {
  /// What kind of error it is.
  public struct Code: Hashable, Sendable, CustomStringConvertible {
    private enum Kind: String { case badPlacement, badLibrary, damagedSnapshot }
    private let kind: Kind

    /// Shards cannot be placed as asked.
    public static var badPlacement: Code { Code(kind: .badPlacement) }

    /// A function library is invalid, or cannot be loaded.
    public static var badLibrary: Code { Code(kind: .badLibrary) }

    /// A snapshot is corrupt.
    public static var damagedSnapshot: Code { Code(kind: .damagedSnapshot) }

    /// The name of the code.
    public var description: String { kind.rawValue }
  }

  /// What kind of error it is.
  public let code: Code
  /// What failed, on which value.
  public let message: String

  package init(_ code: Code, _ message: String) {
    self.code = code
    self.message = message
  }

  /// The message.
  public var description: String { message }
}
