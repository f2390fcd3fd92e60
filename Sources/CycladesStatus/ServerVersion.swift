/// The versions that the server reports.
package enum ServerVersion {
  /// The version of Cyclades.
  package static let cyclades = "0.6.0-dev"
}
