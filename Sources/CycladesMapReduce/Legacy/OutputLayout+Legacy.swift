extension OutputLayout {
  /// The manifest in some outputs of 0.5.0 and earlier, which jobs still read and replace.
  static let legacyManifest = "MANIFEST"
}
