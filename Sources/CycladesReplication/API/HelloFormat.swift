/// The encoding of a `PeerHello`.
enum HelloFormat {
  /// See `TaggedHello`.
  case tagged
  /// The layout of release 0.5.0; see `LegacyHello`.
  case legacy
}
