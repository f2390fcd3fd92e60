/// The versions that the server reports.
enum ServerVersion {
  /// The version of Cyclades.
  static let cyclades = "0.1.0"
  /// The version of Redis whose protocol and replies are followed; clients switch features by it.
  static let redis = "7.0.15"
}
