/// The versions that the server reports.
enum ServerVersion {
  /// The version of Cyclades.
  static let cyclades = "0.1.0"
}
