extension String {
  /// With JSON's escapes for the characters that could command a terminal or reorder its line.
  var escapingControls: String {
    unicodeScalars.map { scalar in
      switch scalar.properties.generalCategory {
      case .control, .format, .lineSeparator, .paragraphSeparator:
        scalar.utf16.map { "\\u\(String(0x10000 + Int($0), radix: 16).dropFirst())" }.joined()
      default: String(scalar)
      }
    }.joined()
  }
}
